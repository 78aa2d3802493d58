/*
 * SoftHSM behind a connection that breaks: at each call of C_UnwrapKey whose number is a multiple of LOSE_EVERY and that creates a token object, all
 * sessions end, and the login with them. Every second time the key is created first, and only the answer is lost. Each loss adds a byte to LOSS_LOG.
 * With HIDES, this process then sees such a key without its name, type and id, so it cannot find it. SoftHSM does this if a thread reads the file of an
 * object while another one writes it.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "pkcs11.h"

static CK_FUNCTION_LIST_PTR real;
static CK_FUNCTION_LIST functions;
static CK_SLOT_ID used_slot;
static atomic_long calls;
/* SoftHSM crashes if a session is closed while another thread uses it. */
static pthread_rwlock_t connection = PTHREAD_RWLOCK_INITIALIZER;

/* No function of the standard has more than eight arguments, and all of them fit into a machine word. */
#define ARGUMENTS long a, long b, long c, long d, long e, long f, long g, long h
#define FORWARD(name) \
  static CK_RV forward_##name(ARGUMENTS) { \
    pthread_rwlock_rdlock(&connection); \
    CK_RV rv = real->name(a, b, c, d, e, f, g, h); \
    pthread_rwlock_unlock(&connection); \
    return rv; \
  }
#define USE_FORWARD(name) functions.name = forward_##name;
CK_FUNCTIONS(FORWARD)

static CK_RV open_session(ARGUMENTS) {
  used_slot = a;
  return forward_C_OpenSession(a, b, c, d, e, f, g, h);
}

static CK_BBOOL creates_token_object(CK_ATTRIBUTE_PTR attributes, CK_ULONG count) {
  for (CK_ULONG i = 0; i < count; i += 1)
    if (attributes[i].type == CKA_TOKEN) return *(CK_BBOOL *)attributes[i].pValue;
  return CK_FALSE;
}

static void lose_connection(void) {
  pthread_rwlock_wrlock(&connection);
  real->C_CloseAllSessions(used_slot);
  pthread_rwlock_unlock(&connection);
  int log = open(LOSS_LOG, O_WRONLY | O_CREAT | O_APPEND, 0600);
  if (log < 0 || write(log, ".", 1) != 1) abort();
  close(log);
}

#define MAX_HIDDEN 1000
static char hidden[MAX_HIDDEN][64];
static atomic_int hidden_count;

static void hide(CK_ATTRIBUTE_PTR attributes, CK_ULONG count) {
  for (CK_ULONG i = 0; i < count; i += 1)
    if (attributes[i].type == CKA_LABEL && attributes[i].ulValueLen < 64 && hidden_count < MAX_HIDDEN)
      memcpy(hidden[hidden_count++], attributes[i].pValue, attributes[i].ulValueLen);
}

static CK_BBOOL is_hidden(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE object) {
  char label[64] = {0};
  CK_ATTRIBUTE wanted = {CKA_LABEL, label, sizeof label - 1};
  if (real->C_GetAttributeValue(session, object, &wanted, 1) != CKR_OK) return CK_FALSE;
  for (int i = 0; i < hidden_count; i += 1)
    if (strcmp(label, hidden[i]) == 0) return CK_TRUE;
  return CK_FALSE;
}

/* True if the search of the session names more than a class. Tests with HIDES use one session at a time. */
static atomic_int is_by_name;

static CK_RV find_objects_init(ARGUMENTS) {
  is_by_name = 0;
  for (long i = 0; i < c; i += 1)
    if (((CK_ATTRIBUTE_PTR)b)[i].type == CKA_LABEL || ((CK_ATTRIBUTE_PTR)b)[i].type == CKA_ID) is_by_name = 1;
  return forward_C_FindObjectsInit(a, b, c, d, e, f, g, h);
}

static CK_RV find_objects(ARGUMENTS) {
  CK_OBJECT_HANDLE_PTR found = (CK_OBJECT_HANDLE_PTR)b;
  CK_ULONG_PTR count = (CK_ULONG_PTR)d;
  CK_RV rv = forward_C_FindObjects(a, b, c, d, e, f, g, h);
  if (rv != CKR_OK || !is_by_name) return rv;
  CK_ULONG kept = 0;
  for (CK_ULONG i = 0; i < *count; i += 1)
    if (!is_hidden(a, found[i])) found[kept++] = found[i];
  *count = kept;
  return rv;
}

static CK_RV get_attribute_value(ARGUMENTS) {
  CK_RV rv = forward_C_GetAttributeValue(a, b, c, d, e, f, g, h);
  if (hidden_count == 0 || !is_hidden(a, b)) return rv;
  for (long i = 0; i < d; i += 1) {
    CK_ATTRIBUTE_PTR attribute = (CK_ATTRIBUTE_PTR)c + i;
    if (attribute->type == CKA_LABEL || attribute->type == CKA_ID || attribute->type == CKA_KEY_TYPE)
      attribute->ulValueLen = CK_UNAVAILABLE_INFORMATION;
  }
  return CKR_ATTRIBUTE_TYPE_INVALID;
}

static CK_RV unwrap_key(ARGUMENTS) {
  long call = creates_token_object((CK_ATTRIBUTE_PTR)f, g) ? atomic_fetch_add(&calls, 1) + 1 : 0;
  if (call == 0 || call % LOSE_EVERY != 0) return forward_C_UnwrapKey(a, b, c, d, e, f, g, h);
  CK_BBOOL is_created = call / LOSE_EVERY % 2 == 0;
  if (is_created) forward_C_UnwrapKey(a, b, c, d, e, f, g, h);
#ifdef HIDES
  if (is_created) hide((CK_ATTRIBUTE_PTR)f, g);
#endif
  lose_connection();
  return is_created ? CKR_DEVICE_ERROR : CKR_SESSION_HANDLE_INVALID;
}

CK_RV C_GetFunctionList(CK_FUNCTION_LIST_PTR_PTR list) {
  CK_RV (*get)(CK_FUNCTION_LIST_PTR_PTR);
  void *library = dlopen(SOFTHSM_MODULE, RTLD_NOW | RTLD_LOCAL | RTLD_DEEPBIND);
  if (library == NULL) return CKR_GENERAL_ERROR;
  *(void **)&get = dlsym(library, "C_GetFunctionList");
  if (get == NULL || get(&real) != CKR_OK) return CKR_GENERAL_ERROR;
  functions = *real;
  CK_FUNCTIONS(USE_FORWARD)
  functions.C_OpenSession = open_session;
  functions.C_UnwrapKey = unwrap_key;
#ifdef HIDES
  functions.C_FindObjectsInit = find_objects_init;
  functions.C_FindObjects = find_objects;
  functions.C_GetAttributeValue = get_attribute_value;
#endif
  *list = &functions;
  return CKR_OK;
}
