/*
 * The types, numbers and functions of PKCS#11 v2.40 that the modules in these tests need. The list of functions is complete and in the order of the
 * standard (pkcs11-base §4), because callers find a function by its place.
 */
typedef unsigned char CK_BYTE, CK_BBOOL, CK_UTF8CHAR, *CK_BYTE_PTR, *CK_UTF8CHAR_PTR;
typedef unsigned long CK_ULONG, CK_RV, CK_FLAGS, CK_SLOT_ID, CK_SESSION_HANDLE, CK_OBJECT_HANDLE, CK_MECHANISM_TYPE, CK_USER_TYPE;
typedef CK_ULONG *CK_ULONG_PTR, *CK_SLOT_ID_PTR, *CK_SESSION_HANDLE_PTR, *CK_OBJECT_HANDLE_PTR, *CK_MECHANISM_TYPE_PTR;
typedef void *CK_VOID_PTR, *CK_NOTIFY;
typedef struct { CK_BYTE major, minor; } CK_VERSION;
typedef struct { CK_ULONG type; CK_VOID_PTR pValue; CK_ULONG ulValueLen; } CK_ATTRIBUTE, *CK_ATTRIBUTE_PTR;
typedef struct { CK_MECHANISM_TYPE mechanism; CK_VOID_PTR pParameter; CK_ULONG ulParameterLen; } CK_MECHANISM, *CK_MECHANISM_PTR;
typedef struct {
  CK_UTF8CHAR slotDescription[64], manufacturerID[32];
  CK_FLAGS flags;
  CK_VERSION hardwareVersion, firmwareVersion;
} CK_SLOT_INFO, *CK_SLOT_INFO_PTR;
typedef struct {
  CK_UTF8CHAR label[32], manufacturerID[32], model[16], serialNumber[16];
  CK_FLAGS flags;
  CK_ULONG ulMaxSessionCount, ulSessionCount, ulMaxRwSessionCount, ulRwSessionCount, ulMaxPinLen, ulMinPinLen;
  CK_ULONG ulTotalPublicMemory, ulFreePublicMemory, ulTotalPrivateMemory, ulFreePrivateMemory;
  CK_VERSION hardwareVersion, firmwareVersion;
  CK_UTF8CHAR utcTime[16];
} CK_TOKEN_INFO, *CK_TOKEN_INFO_PTR;

enum { CK_FALSE, CK_TRUE };
enum { CKA_TOKEN = 0x1, CKA_LABEL = 0x3, CKA_KEY_TYPE = 0x100, CKA_ID = 0x102 };
#define CK_UNAVAILABLE_INFORMATION (~0UL)
enum { CKF_TOKEN_PRESENT = 1, CKF_HW_SLOT = 4, CKF_OS_LOCKING_OK = 2 };
enum { CKF_LOGIN_REQUIRED = 4, CKF_USER_PIN_INITIALIZED = 8, CKF_TOKEN_INITIALIZED = 0x400 };
enum {
  CKR_OK = 0, CKR_GENERAL_ERROR = 5, CKR_ATTRIBUTE_TYPE_INVALID = 0x12, CKR_FUNCTION_FAILED = 6, CKR_CANT_LOCK = 0xa, CKR_DEVICE_ERROR = 0x30,
  CKR_FUNCTION_NOT_SUPPORTED = 0x54, CKR_MECHANISM_INVALID = 0x70, CKR_PIN_INCORRECT = 0xa0, CKR_SESSION_HANDLE_INVALID = 0xb3,
  CKR_BUFFER_TOO_SMALL = 0x150
};

#define CK_FUNCTIONS(F) \
  F(C_Initialize) F(C_Finalize) F(C_GetInfo) F(C_GetFunctionList) F(C_GetSlotList) F(C_GetSlotInfo) F(C_GetTokenInfo) \
  F(C_GetMechanismList) F(C_GetMechanismInfo) F(C_InitToken) F(C_InitPIN) F(C_SetPIN) F(C_OpenSession) F(C_CloseSession) \
  F(C_CloseAllSessions) F(C_GetSessionInfo) F(C_GetOperationState) F(C_SetOperationState) F(C_Login) F(C_Logout) \
  F(C_CreateObject) F(C_CopyObject) F(C_DestroyObject) F(C_GetObjectSize) F(C_GetAttributeValue) F(C_SetAttributeValue) \
  F(C_FindObjectsInit) F(C_FindObjects) F(C_FindObjectsFinal) F(C_EncryptInit) F(C_Encrypt) F(C_EncryptUpdate) \
  F(C_EncryptFinal) F(C_DecryptInit) F(C_Decrypt) F(C_DecryptUpdate) F(C_DecryptFinal) F(C_DigestInit) F(C_Digest) \
  F(C_DigestUpdate) F(C_DigestKey) F(C_DigestFinal) F(C_SignInit) F(C_Sign) F(C_SignUpdate) F(C_SignFinal) \
  F(C_SignRecoverInit) F(C_SignRecover) F(C_VerifyInit) F(C_Verify) F(C_VerifyUpdate) F(C_VerifyFinal) \
  F(C_VerifyRecoverInit) F(C_VerifyRecover) F(C_DigestEncryptUpdate) F(C_DecryptDigestUpdate) F(C_SignEncryptUpdate) \
  F(C_DecryptVerifyUpdate) F(C_GenerateKey) F(C_GenerateKeyPair) F(C_WrapKey) F(C_UnwrapKey) F(C_DeriveKey) \
  F(C_SeedRandom) F(C_GenerateRandom) F(C_GetFunctionStatus) F(C_CancelFunction) F(C_WaitForSlotEvent)

#define CK_DECLARE(name) CK_RV (*name)();
typedef struct { CK_VERSION version; CK_FUNCTIONS(CK_DECLARE) } CK_FUNCTION_LIST, *CK_FUNCTION_LIST_PTR, **CK_FUNCTION_LIST_PTR_PTR;
