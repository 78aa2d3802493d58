/*
 * SoftHSM with an oracle in between: every wrapped key that C_WrapKey gives out is written, as a line of hex, to the file that the
 * variable WRAP_LOG names; so a test knows the blobs that exist only for a moment. With PIN_LEAK=1 the module prints the PIN
 * it is given and crashes; with PIN_LEAK=N, behind N other characters. Of the object whose label UNCLEAR_LABEL names it can read
 * everything but the type, as modules of devices with more types of objects than PKCS#11 has. C_DestroyObject never returns for the object whose
 * label STUCK_LABEL names: with STUCK=before the object is still there, with STUCK=after it is deleted. The file that STUCK_FILE names then appears.
 */
#include <dlfcn.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "pkcs11.h"

static CK_FUNCTION_LIST_PTR real;
static CK_FUNCTION_LIST functions;

static CK_RV wrap_key(CK_SESSION_HANDLE session, CK_MECHANISM_PTR mechanism, CK_OBJECT_HANDLE wrapping, CK_OBJECT_HANDLE key,
                      CK_BYTE_PTR wrapped, CK_ULONG_PTR length) {
  CK_RV rv = real->C_WrapKey(session, mechanism, wrapping, key, wrapped, length);
  const char *path = getenv("WRAP_LOG");
  if (rv == CKR_OK && wrapped != NULL && path != NULL) {
    char line[8192];
    size_t used = 0;
    for (CK_ULONG i = 0; i < *length && used < sizeof line - 4; i += 1) used += sprintf(line + used, "%02x", wrapped[i]);
    line[used++] = '\n';
    FILE *log = fopen(path, "a");
    if (log == NULL) abort();
    fwrite(line, 1, used, log);
    fclose(log);
  }
  return rv;
}

static CK_BBOOL is_named_by(const char *variable, CK_SESSION_HANDLE session, CK_OBJECT_HANDLE object) {
  const char *name = getenv(variable);
  char text[256];
  CK_ATTRIBUTE label = {CKA_LABEL, text, sizeof text};
  return name != NULL && real->C_GetAttributeValue(session, object, &label, 1) == CKR_OK &&
         label.ulValueLen == strlen(name) && memcmp(text, name, label.ulValueLen) == 0;
}

static CK_RV destroy_object(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE object) {
  if (!is_named_by("STUCK_LABEL", session, object)) return real->C_DestroyObject(session, object);
  if (strcmp(getenv("STUCK"), "after") == 0) real->C_DestroyObject(session, object);
  fclose(fopen(getenv("STUCK_FILE"), "w"));
  for (;;) pause();
}

static CK_RV get_attribute_value(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE object, CK_ATTRIBUTE_PTR wanted, CK_ULONG count) {
  CK_BBOOL has_type = CK_FALSE;
  for (CK_ULONG i = 0; i < count; i += 1) has_type |= wanted[i].type == CKA_KEY_TYPE;
  if (has_type && is_named_by("UNCLEAR_LABEL", session, object)) return CKR_FUNCTION_FAILED;
  return real->C_GetAttributeValue(session, object, wanted, count);
}

static CK_RV login(CK_SESSION_HANDLE session, CK_USER_TYPE user, CK_UTF8CHAR_PTR pin, CK_ULONG length) {
  const char *leak = getenv("PIN_LEAK");
  if (leak == NULL) return real->C_Login(session, user, pin, length);
  for (int i = 1; i < atoi(leak); i += 1) fputc('x', stderr);
  fprintf(stderr, "%.*s is what I was given\n", (int)length, pin);
  raise(SIGSEGV);
  return CKR_GENERAL_ERROR;
}

CK_RV C_GetFunctionList(CK_FUNCTION_LIST_PTR_PTR list) {
  CK_RV (*get)(CK_FUNCTION_LIST_PTR_PTR);
  void *library = dlopen(SOFTHSM_MODULE, RTLD_NOW | RTLD_LOCAL | RTLD_DEEPBIND);
  if (library == NULL) return CKR_GENERAL_ERROR;
  *(void **)&get = dlsym(library, "C_GetFunctionList");
  if (get == NULL || get(&real) != CKR_OK) return CKR_GENERAL_ERROR;
  functions = *real;
  functions.C_WrapKey = wrap_key;
  functions.C_Login = login;
  functions.C_DestroyObject = destroy_object;
  functions.C_GetAttributeValue = get_attribute_value;
  *list = &functions;
  return CKR_OK;
}
