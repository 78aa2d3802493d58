/*
 * Makes the RSA keys of SoftHSM from stored primes, as costly-crypto.mjs does for node:crypto. Almost every migration
 * generates a wrapping key, and the search for its primes takes longer than the rest of the command.
 *
 * This is an addon for Node.js, which costly-crypto.mjs loads into device hosts. It is linked with the same OpenSSL as
 * SoftHSM, so it only replaces the generator in OpenSSL's table of RSA functions. A counter in a file gives each
 * key of a test run its own pair of primes. global-setup.ts compiles the addon, and defines FOLDER.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

/* These are declared here, so that the tests need no headers of OpenSSL. */
typedef struct bignum_st BIGNUM;
typedef struct bignum_ctx BN_CTX;
typedef struct rsa_st RSA;
typedef struct rsa_meth_st RSA_METHOD;
BIGNUM *BN_new(void), *BN_dup(const BIGNUM *), *BN_bin2bn(const unsigned char *, int, BIGNUM *);
BIGNUM *BN_mod_inverse(BIGNUM *, const BIGNUM *, const BIGNUM *, BN_CTX *);
BN_CTX *BN_CTX_new(void);
void BN_free(BIGNUM *), BN_CTX_free(BN_CTX *);
unsigned long BN_get_word(const BIGNUM *), BN_mod_word(const BIGNUM *, unsigned long);
int BN_bn2bin(const BIGNUM *, unsigned char *), BN_sub_word(BIGNUM *, unsigned long);
int BN_mul(BIGNUM *, const BIGNUM *, const BIGNUM *, BN_CTX *);
int BN_generate_prime_ex(BIGNUM *, int, int, const BIGNUM *, const BIGNUM *, void *);
RSA_METHOD *RSA_PKCS1_OpenSSL(void), *RSA_meth_dup(const RSA_METHOD *);
int RSA_meth_set_keygen(RSA_METHOD *, int (*)(RSA *, int, BIGNUM *, void *));
int RSA_set_method(RSA *, const RSA_METHOD *), RSA_generate_key_ex(RSA *, int, BIGNUM *, void *);
int RSA_set0_key(RSA *, BIGNUM *, BIGNUM *, BIGNUM *), RSA_set0_factors(RSA *, BIGNUM *, BIGNUM *);
int RSA_set0_crt_params(RSA *, BIGNUM *, BIGNUM *, BIGNUM *);

#define EXPONENT 65537
#define MOST_BITS 4096

static RSA_METHOD *original;

/* Returns a number that no other key of this size has, or a negative one if the counter cannot be written. */
static long next_number(int bits) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/softhsm-keys-%d", FOLDER, bits);
  int file = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (file < 0) return -1;
  long number = write(file, ".", 1) == 1 ? lseek(file, 0, SEEK_CUR) - 1 : -1;
  close(file);
  return number;
}

static BIGNUM *stored_prime(long number, int size) {
  char path[PATH_MAX], part[PATH_MAX + 16];
  unsigned char bytes[MOST_BITS / 16];
  snprintf(path, sizeof path, "%s/softhsm-prime-%d-%ld", FOLDER, size, number);
  int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file >= 0) {
    int is_whole = read(file, bytes, size) == size;
    close(file);
    if (is_whole) return BN_bin2bn(bytes, size, NULL);
  }
  BIGNUM *prime = BN_new();
  while (!BN_generate_prime_ex(prime, 8 * size, 0, NULL, NULL, NULL) || BN_mod_word(prime, EXPONENT) == 1) continue;
  snprintf(part, sizeof part, "%s.%d", path, gettid());
  file = open(part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file >= 0) {
    if (write(file, bytes, BN_bn2bin(prime, bytes)) == size) rename(part, path);
    close(file);
  }
  return prime;
}

static int generate(RSA *key, int bits, BIGNUM *e, void *callback) {
  int is_usual = bits >= 1024 && bits <= MOST_BITS && bits % 16 == 0 && BN_get_word(e) == EXPONENT;
  long smaller = is_usual ? next_number(bits) : -1, larger = 1;
  if (smaller < 0) return RSA_set_method(key, original) && RSA_generate_key_ex(key, bits, e, callback);
  /* Key 0 is made of the primes 1 and 0, key 1 of 2 and 0, key 2 of 2 and 1. */
  while (smaller >= larger) smaller -= larger++;
  BIGNUM *p = stored_prime(larger, bits / 16), *q = stored_prime(smaller, bits / 16);
  BIGNUM *n = BN_new(), *phi = BN_new(), *below_p = BN_dup(p), *below_q = BN_dup(q);
  BN_CTX *context = BN_CTX_new();
  int is_made = BN_sub_word(below_p, 1) && BN_sub_word(below_q, 1) && BN_mul(n, p, q, context) &&
                BN_mul(phi, below_p, below_q, context) &&
                RSA_set0_key(key, n, BN_dup(e), BN_mod_inverse(NULL, e, phi, context)) &&
                RSA_set0_factors(key, p, q) &&
                RSA_set0_crt_params(key, BN_mod_inverse(NULL, e, below_p, context),
                                    BN_mod_inverse(NULL, e, below_q, context), BN_mod_inverse(NULL, q, p, context));
  BN_free(phi);
  BN_free(below_p);
  BN_free(below_q);
  BN_CTX_free(context);
  return is_made;
}

/* Node.js calls this when it loads the addon. */
void *napi_register_module_v1(void *environment, void *exports) {
  (void)environment;
  original = RSA_meth_dup(RSA_PKCS1_OpenSSL());
  RSA_meth_set_keygen(RSA_PKCS1_OpenSSL(), generate);
  return exports;
}
