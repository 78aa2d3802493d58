/*
 * SoftHSM as if it stood at the other end of a network: each call first waits CALL_DELAY_MS milliseconds. The calls are counted in the file that
 * CALL_COUNTS names. It has a row for each function: the name in 24 bytes, then the count in 8. All processes that load the module share the file.
 *
 * The search for the primes of an RSA key takes a random time, which can differ by more than all delays together. With KEY_SEED, SoftHSM still searches, but
 * its random numbers come from that seed, and those for each further pair from the next seed. So two commands with one seed do the same work. Such keys are
 * worthless.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>
#include "../test/support/pkcs11.h"

struct row { char name[24]; CK_ULONG count; };

static CK_FUNCTION_LIST_PTR real;
static CK_FUNCTION_LIST metered;
static struct row *rows;
static struct timespec delay;

static void meter(size_t index) {
  __atomic_fetch_add(&rows[index].count, 1, __ATOMIC_RELAXED);
  if (delay.tv_sec > 0 || delay.tv_nsec > 0) nanosleep(&delay, NULL);
}

#define INDEX(name) index_##name,
enum { CK_FUNCTIONS(INDEX) FUNCTIONS };

/* All arguments of PKCS#11 functions are words, and no function has more than eight. */
#define WRAP(name) \
  static CK_RV wrap_##name(CK_ULONG a, CK_ULONG b, CK_ULONG c, CK_ULONG d, CK_ULONG e, CK_ULONG f, CK_ULONG g, CK_ULONG h) { \
    meter(index_##name); \
    return real->name(a, b, c, d, e, f, g, h); \
  }
CK_FUNCTIONS(WRAP)

/* Not 0 while this thread generates a key pair from the seed. */
static __thread CK_ULONG state;
static CK_ULONG seed, pairs;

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

static CK_RV generate_from_seed(CK_ULONG a, CK_ULONG b, CK_ULONG c, CK_ULONG d, CK_ULONG e, CK_ULONG f, CK_ULONG g, CK_ULONG h) {
  /* In a device host, SoftHSM uses the OpenSSL of Node.js. */
  int (*set_method)(void *) = dlsym(RTLD_DEFAULT, "RAND_set_rand_method");
  if (set_method == NULL || !set_method(random_method)) return CKR_GENERAL_ERROR;
  state = (seed + __atomic_fetch_add(&pairs, 1, __ATOMIC_RELAXED)) << 32 | 1;
  CK_RV result = wrap_C_GenerateKeyPair(a, b, c, d, e, f, g, h);
  state = 0;
  set_method(NULL);
  return result;
}

#define INSTALL(function) \
  metered.function = real->function == NULL ? NULL : wrap_##function; \
  strncpy(rows[index_##function].name, #function, sizeof rows->name);

CK_RV C_GetFunctionList(CK_FUNCTION_LIST_PTR_PTR list) {
  CK_RV (*get)(CK_FUNCTION_LIST_PTR_PTR);
  void *library = dlopen(SOFTHSM_MODULE, RTLD_NOW | RTLD_LOCAL);
  if (library == NULL) return CKR_GENERAL_ERROR;
  *(void **)&get = dlsym(library, "C_GetFunctionList");
  if (get == NULL || get(&real) != CKR_OK) return CKR_GENERAL_ERROR;
  int file = open(getenv("CALL_COUNTS"), O_RDWR | O_CREAT, 0600);
  if (file < 0 || ftruncate(file, FUNCTIONS * sizeof *rows) != 0) return CKR_GENERAL_ERROR;
  rows = mmap(NULL, FUNCTIONS * sizeof *rows, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  close(file);
  if (rows == MAP_FAILED) return CKR_GENERAL_ERROR;
  long ms = atol(getenv("CALL_DELAY_MS"));
  delay = (struct timespec){ms / 1000, ms % 1000 * 1000000};
  metered.version = real->version;
  CK_FUNCTIONS(INSTALL)
  seed = getenv("KEY_SEED") == NULL ? 0 : atol(getenv("KEY_SEED"));
  pairs = 0;
  if (seed != 0) metered.C_GenerateKeyPair = generate_from_seed;
  *list = &metered;
  return CKR_OK;
}
