/*
 * stopwatch FILE PROGRAM [ARGUMENT]… runs a program, and ends with its exit code. It writes two numbers to the file:
 * the seconds until the program ended, and the CPU seconds of the program and of all processes that it started.
 *
 * time(1) would miss a process that its parent does not wait for. This program adopts such processes, and waits.
 */
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { FAILED = 125 };

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static double seconds_of(struct timeval time) { return time.tv_sec + time.tv_usec / 1e6; }

int main(int count, char **words) {
  if (count < 3 || prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) return FAILED;
  double start = now();
  pid_t program = fork();
  if (program == 0) {
    execvp(words[2], words + 2);
    perror(words[2]);
    _exit(FAILED);
  }
  int status;
  if (program < 0 || waitpid(program, &status, 0) != program) return FAILED;
  double seconds = now() - start;
  while (wait(NULL) > 0) continue;
  struct rusage usage;
  FILE *file = fopen(words[1], "w");
  if (file == NULL || getrusage(RUSAGE_CHILDREN, &usage) != 0) return FAILED;
  fprintf(file, "%f %f", seconds, seconds_of(usage.ru_utime) + seconds_of(usage.ru_stime));
  if (fclose(file) != 0) return FAILED;
  return WIFEXITED(status) ? WEXITSTATUS(status) : FAILED;
}
