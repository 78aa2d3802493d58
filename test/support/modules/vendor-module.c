/*
 * SoftHSM that answers as the documents of a vendor say. BEHAVIOUR is a sum of the values below. canary-module.ts has their sources.
 */
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>
#include "pkcs11.h"

enum {
  LUNA_NUMBERS = 1, LUNA_FIPS = 2, LUNA_CLONING = 4, PIN_PAD = 8, FIXED_EXTRACTABLE = 16, NO_NUMBER_SEARCH = 32,
  ZERO_SERIAL = 64, OWN_KEYS = 128, OWN_STORE = 256
};
#define DOES(behaviour) ((BEHAVIOUR & (behaviour)) != 0)

enum { CKM_RSA_PKCS_KEY_PAIR_GEN = 0, CKM_AES_GCM = 0x1087, CKM_AES_KEY_WRAP = 0x2109, CKM_AES_KEY_WRAP_PAD = 0x210a };
#define LUNA_RSA_PRIME 0x80000143UL
#define LUNA_AES_KW 0x80000170UL
#define LUNA_AES_KWP 0x80000171UL
enum { CKA_CLASS = 0, CKA_MODULUS = 0x120, CKA_EC_POINT = 0x181, CKA_EXTRACTABLE = 0x162, CKO_PRIVATE_KEY = 3 };
enum { CKF_PROTECTED_AUTHENTICATION_PATH = 0x100, CKR_ARGUMENTS_BAD = 7, CKR_ATTRIBUTE_READ_ONLY = 0x10, CKR_KEY_NOT_WRAPPABLE = 0x69 };

typedef struct { CK_BYTE_PTR iv; CK_ULONG ivLength, ivBits; CK_BYTE_PTR aad; CK_ULONG aadLength, tagBits; } GCM_PARAMS;

static CK_FUNCTION_LIST_PTR real;
static CK_FUNCTION_LIST functions;

/* The vendor's number for a mechanism of SoftHSM, and back. */
static CK_ULONG outside(CK_ULONG mechanism) {
  if (DOES(LUNA_NUMBERS) && mechanism == CKM_AES_KEY_WRAP) return LUNA_AES_KW;
  if (DOES(LUNA_NUMBERS) && mechanism == CKM_AES_KEY_WRAP_PAD) return LUNA_AES_KWP;
  if (DOES(LUNA_FIPS) && mechanism == CKM_RSA_PKCS_KEY_PAIR_GEN) return LUNA_RSA_PRIME;
  return mechanism;
}

static CK_ULONG inside(CK_ULONG mechanism) {
  static const CK_ULONG known[] = {CKM_AES_KEY_WRAP, CKM_AES_KEY_WRAP_PAD, CKM_RSA_PKCS_KEY_PAIR_GEN};
  for (int i = 0; i < 3; i += 1) {
    if (outside(known[i]) == mechanism) return known[i];
    if (known[i] == mechanism) return ~0UL;
  }
  return mechanism;
}

static CK_MECHANISM renamed(CK_MECHANISM_PTR mechanism) {
  CK_MECHANISM other = *mechanism;
  other.mechanism = inside(mechanism->mechanism);
  return other;
}

static CK_RV get_mechanism_list(CK_SLOT_ID slot, CK_MECHANISM_TYPE_PTR list, CK_ULONG_PTR count) {
  CK_RV rv = real->C_GetMechanismList(slot, list, count);
  for (CK_ULONG i = 0; rv == CKR_OK && list != NULL && i < *count; i += 1) list[i] = outside(list[i]);
  return rv;
}

static CK_RV get_mechanism_info(CK_SLOT_ID slot, CK_MECHANISM_TYPE type, void *info) {
  return real->C_GetMechanismInfo(slot, inside(type), info);
}

static CK_RV generate_key_pair(CK_SESSION_HANDLE session, CK_MECHANISM_PTR mechanism, void *c, CK_ULONG d, void *e, CK_ULONG f, void *g, void *h) {
  CK_MECHANISM own = renamed(mechanism);
  return real->C_GenerateKeyPair(session, &own, c, d, e, f, g, h);
}

static CK_RV wrap_key(CK_SESSION_HANDLE session, CK_MECHANISM_PTR mechanism, CK_OBJECT_HANDLE wrapping, CK_OBJECT_HANDLE key, void *out, CK_ULONG_PTR length) {
  CK_ULONG class = 0;
  CK_ATTRIBUTE attribute = {CKA_CLASS, &class, sizeof class};
  real->C_GetAttributeValue(session, key, &attribute, 1UL);
  if (DOES(LUNA_CLONING) && class == CKO_PRIVATE_KEY) return CKR_KEY_NOT_WRAPPABLE;
  CK_MECHANISM own = renamed(mechanism);
  return real->C_WrapKey(session, &own, wrapping, key, out, length);
}

static CK_RV unwrap_key(CK_SESSION_HANDLE session, CK_MECHANISM_PTR mechanism, CK_OBJECT_HANDLE key, void *in, CK_ULONG length,
                        CK_ATTRIBUTE_PTR attributes, CK_ULONG count, CK_OBJECT_HANDLE_PTR made) {
  CK_MECHANISM own = renamed(mechanism);
  if (!DOES(FIXED_EXTRACTABLE)) return real->C_UnwrapKey(session, &own, key, in, length, attributes, count, made);
  CK_BBOOL yes = CK_TRUE;
  CK_ATTRIBUTE all[64];
  for (CK_ULONG i = 0; i < count; i += 1) {
    if (attributes[i].type == CKA_EXTRACTABLE && *(CK_BBOOL *)attributes[i].pValue) return CKR_ATTRIBUTE_READ_ONLY;
    all[i] = attributes[i];
  }
  all[count] = (CK_ATTRIBUTE){CKA_EXTRACTABLE, &yes, sizeof yes};
  for (CK_ULONG i = 0; i < count; i += 1)
    if (attributes[i].type == CKA_EXTRACTABLE) return real->C_UnwrapKey(session, &own, key, in, length, attributes, count, made);
  return real->C_UnwrapKey(session, &own, key, in, length, all, count + 1, made);
}

/* A Luna in FIPS mode ignores the caller's IV, creates one of 16 bytes, and returns it after the tag. */
static CK_BYTE own_iv[256][16];
static CK_BBOOL has_own_iv[256];

static CK_RV encrypt_init(CK_SESSION_HANDLE session, CK_MECHANISM_PTR mechanism, CK_OBJECT_HANDLE key) {
  CK_BBOOL is_own = DOES(LUNA_FIPS) && mechanism->mechanism == CKM_AES_GCM;
  has_own_iv[session % 256] = is_own;
  if (!is_own) return real->C_EncryptInit(session, mechanism, key);
  CK_BYTE_PTR iv = own_iv[session % 256];
  real->C_GenerateRandom(session, iv, 16UL);
  GCM_PARAMS params = *(GCM_PARAMS *)mechanism->pParameter;
  params.iv = iv;
  params.ivLength = 16;
  params.ivBits = 128;
  CK_MECHANISM own = {CKM_AES_GCM, &params, sizeof params};
  return real->C_EncryptInit(session, &own, key);
}

static CK_RV encrypt(CK_SESSION_HANDLE session, void *data, CK_ULONG length, CK_BYTE_PTR out, CK_ULONG_PTR outLength) {
  CK_RV rv = real->C_Encrypt(session, data, length, out, outLength);
  if (rv != CKR_OK || out == NULL || !has_own_iv[session % 256]) return rv;
  memcpy(out + *outLength, own_iv[session % 256], 16);
  *outLength += 16;
  return rv;
}

static CK_RV get_token_info(CK_SLOT_ID slot, CK_TOKEN_INFO_PTR info) {
  CK_RV rv = real->C_GetTokenInfo(slot, info);
  /* The serial number follows the label, the manufacturer and the model. */
  if (DOES(ZERO_SERIAL)) memset((char *)info + 32 + 32 + 16, '0', 16);
  if (DOES(PIN_PAD)) info->flags |= CKF_PROTECTED_AUTHENTICATION_PATH;
  return rv;
}

/* Somebody types the PIN at the device, so a PIN from the caller is an error. */
static CK_RV login(CK_SESSION_HANDLE session, CK_USER_TYPE user, CK_BYTE_PTR pin, CK_ULONG length) {
  if (!DOES(PIN_PAD)) return real->C_Login(session, user, pin, length);
  if (pin != NULL) return CKR_PIN_INCORRECT;
  return real->C_Login(session, user, TYPED_PIN, (CK_ULONG)strlen(TYPED_PIN));
}

static CK_BBOOL finds_nothing[256];

static CK_RV find_objects_init(CK_SESSION_HANDLE session, CK_ATTRIBUTE_PTR attributes, CK_ULONG count) {
  finds_nothing[session % 256] = CK_FALSE;
  for (CK_ULONG i = 0; DOES(NO_NUMBER_SEARCH) && i < count; i += 1)
    if (attributes[i].type == CKA_MODULUS || attributes[i].type == CKA_EC_POINT) finds_nothing[session % 256] = CK_TRUE;
  return real->C_FindObjectsInit(session, attributes, count);
}

static CK_RV find_objects(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE_PTR objects, CK_ULONG most, CK_ULONG_PTR count) {
  CK_RV rv = real->C_FindObjects(session, objects, most, count);
  /* The login does not see the key "fixed", which stands for the key of another user. */
  for (CK_ULONG i = 0; DOES(OWN_KEYS) && rv == CKR_OK && i < *count; i += 1) {
    char label[256] = "";
    CK_ATTRIBUTE attribute = {CKA_LABEL, label, sizeof label - 1};
    real->C_GetAttributeValue(session, objects[i], &attribute, 1UL);
    if (strcmp(label, "fixed") == 0) objects[i--] = objects[--*count];
  }
  if (finds_nothing[session % 256]) *count = 0;
  return rv;
}

CK_RV C_GetFunctionList(CK_FUNCTION_LIST_PTR_PTR list) {
  CK_RV (*get)(CK_FUNCTION_LIST_PTR_PTR);
  if (DOES(OWN_STORE)) setenv("SOFTHSM2_CONF", getenv("OWN_STORE"), 1);
  void *library = dlopen(SOFTHSM_MODULE, RTLD_NOW | RTLD_LOCAL | RTLD_DEEPBIND);
  if (library == NULL) return CKR_GENERAL_ERROR;
  *(void **)&get = dlsym(library, "C_GetFunctionList");
  if (get == NULL || get(&real) != CKR_OK) return CKR_GENERAL_ERROR;
  functions = *real;
  functions.C_GetMechanismList = get_mechanism_list;
  functions.C_GetMechanismInfo = get_mechanism_info;
  functions.C_GenerateKeyPair = generate_key_pair;
  functions.C_WrapKey = wrap_key;
  functions.C_UnwrapKey = unwrap_key;
  functions.C_EncryptInit = encrypt_init;
  functions.C_Encrypt = encrypt;
  functions.C_GetTokenInfo = get_token_info;
  functions.C_Login = login;
  functions.C_FindObjectsInit = find_objects_init;
  functions.C_FindObjects = find_objects;
  *list = &functions;
  return CKR_OK;
}
