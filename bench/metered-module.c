/*
 * SoftHSM as if it stood at the other end of a network: each call first waits CALL_DELAY_MS milliseconds. The calls are
 * counted and timed in the file that CALL_COUNTS names, see `struct meter`. All processes with the module share it.
 *
 * The search for the primes of an RSA key takes a random time, which can differ by more than all delays together. Here
 * SoftHSM still searches, but the random numbers of every search start from KEY_SEED. So all RSA pairs of one length
 * are the same and cost the same, in any order, thread and process. Such keys are worthless.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>
#include "../test/support/modules/pkcs11.h"

#define INDEX(name) index_##name,
enum { CK_FUNCTIONS(INDEX) FUNCTIONS };

struct meter {
  CK_ULONG running_calls;
  /* The time during which at least one call was running. It is valid only while none is running. */
  CK_ULONG busy_ns;
  struct { char name[24]; CK_ULONG count, cpu_ns; } rows[FUNCTIONS];
};

static CK_FUNCTION_LIST_PTR real;
static CK_FUNCTION_LIST metered;
static struct meter *meter;
static struct timespec delay;

static CK_ULONG ns_of(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return time.tv_sec * 1000000000UL + time.tv_nsec;
}

static CK_ULONG add(CK_ULONG *sum, CK_ULONG value) { return __atomic_add_fetch(sum, value, __ATOMIC_SEQ_CST); }

/* Returns the CPU time of this thread. */
static CK_ULONG begin_call(size_t index) {
  add(&meter->rows[index].count, 1);
  if (add(&meter->running_calls, 1) == 1) add(&meter->busy_ns, -ns_of(CLOCK_MONOTONIC));
  if (delay.tv_sec > 0 || delay.tv_nsec > 0) nanosleep(&delay, NULL);
  return ns_of(CLOCK_THREAD_CPUTIME_ID);
}

static void end_call(size_t index, CK_ULONG cpu_before) {
  add(&meter->rows[index].cpu_ns, ns_of(CLOCK_THREAD_CPUTIME_ID) - cpu_before);
  if (add(&meter->running_calls, -1) == 0) add(&meter->busy_ns, ns_of(CLOCK_MONOTONIC));
}

/* All arguments of PKCS#11 functions are words, and no function has more than eight. */
#define WRAP(name) \
  static CK_RV wrap_##name(CK_ULONG a, CK_ULONG b, CK_ULONG c, CK_ULONG d, CK_ULONG e, CK_ULONG f, CK_ULONG g, CK_ULONG h) { \
    CK_ULONG cpu_before = begin_call(index_##name); \
    CK_RV result = real->name(a, b, c, d, e, f, g, h); \
    end_call(index_##name, cpu_before); \
    return result; \
  }
CK_FUNCTIONS(WRAP)

/* Not 0 while this thread generates a key pair from the seed. */
static __thread CK_ULONG state;
static CK_ULONG seed;

static int random_bytes(unsigned char *bytes, int count) {
  if (state == 0) return getrandom(bytes, count, 0) == count;
  for (int at = 0; at < count; at++) {
    state = state * 6364136223846793005UL + 1442695040888963407UL;
    bytes[at] = state >> 56;
  }
  return 1;
}

static int is_ready(void) { return 1; }

/* RAND_METHOD of OpenSSL: seed, bytes, cleanup, add, pseudorand and status. */
static void *random_method[] = {NULL, random_bytes, NULL, NULL, random_bytes, is_ready};

/* The method applies to the whole process, so it stays until the last of several searches has ended. */
static int count_searches(int change) {
  static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
  static int searches;
  /* In a device host, SoftHSM uses the OpenSSL of Node.js. */
  int (*set_method)(void *) = dlsym(RTLD_DEFAULT, "RAND_set_rand_method");
  if (set_method == NULL) return 0;
  pthread_mutex_lock(&lock);
  searches += change;
  int is_set = set_method(searches > 0 ? random_method : NULL);
  pthread_mutex_unlock(&lock);
  return is_set;
}

enum { RSA_KEY_PAIR_GEN = 0 };

static CK_RV generate_from_seed(CK_ULONG a, CK_ULONG b, CK_ULONG c, CK_ULONG d, CK_ULONG e, CK_ULONG f, CK_ULONG g, CK_ULONG h) {
  CK_ULONG mechanism = *(CK_ULONG *)b;
  if (mechanism != RSA_KEY_PAIR_GEN) return wrap_C_GenerateKeyPair(a, b, c, d, e, f, g, h);
  if (!count_searches(1)) return CKR_GENERAL_ERROR;
  state = seed << 32 | 1;
  CK_RV result = wrap_C_GenerateKeyPair(a, b, c, d, e, f, g, h);
  state = 0;
  count_searches(-1);
  return result;
}

#define INSTALL(function) \
  metered.function = real->function == NULL ? NULL : wrap_##function; \
  strncpy(meter->rows[index_##function].name, #function, sizeof meter->rows->name);

CK_RV C_GetFunctionList(CK_FUNCTION_LIST_PTR_PTR list) {
  CK_RV (*get)(CK_FUNCTION_LIST_PTR_PTR);
  void *library = dlopen(SOFTHSM_MODULE, RTLD_NOW | RTLD_LOCAL);
  if (library == NULL) return CKR_GENERAL_ERROR;
  *(void **)&get = dlsym(library, "C_GetFunctionList");
  if (get == NULL || get(&real) != CKR_OK) return CKR_GENERAL_ERROR;
  int file = open(getenv("CALL_COUNTS"), O_RDWR | O_CREAT, 0600);
  if (file < 0 || ftruncate(file, sizeof *meter) != 0) return CKR_GENERAL_ERROR;
  meter = mmap(NULL, sizeof *meter, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
  if (meter == MAP_FAILED) return CKR_GENERAL_ERROR;
  long ms = atol(getenv("CALL_DELAY_MS"));
  delay = (struct timespec){ms / 1000, ms % 1000 * 1000000};
  metered.version = real->version;
  CK_FUNCTIONS(INSTALL)
  seed = atol(getenv("KEY_SEED"));
  metered.C_GenerateKeyPair = generate_from_seed;
  *list = &metered;
  return CKR_OK;
}
