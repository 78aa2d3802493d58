"""Creates, lists, uses and moves keys with PyKCS11. It shares no code with keyferry.

It reads one request as JSON from stdin, and prints the answer as JSON. oracle.ts has the types of both.
"""
import ctypes
import datetime
import hashlib
import itertools
import json
import struct
import sys
from multiprocessing.managers import BaseManager

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa, utils
from PyKCS11 import *

MESSAGE = b"thirty-two bytes for every key.."
P256 = bytes.fromhex("06082a8648ce3d030107")
# RFC 8017, section 9.2. Not every module hashes and signs in one mechanism.
SHA256_PREFIX = bytes.fromhex("3031300d060960864801650304020105000420")
RSA_SIZE = [(CKA_MODULUS_BITS, 2048), (CKA_PUBLIC_EXPONENT, b"\1\0\1")]
PROTECTED = [(CKA_PRIVATE, True), (CKA_SENSITIVE, True)]
CLASSES = {CKO_SECRET_KEY: "secret", CKO_PRIVATE_KEY: "private", CKO_PUBLIC_KEY: "public", CKO_CERTIFICATE: "certificate", CKO_DATA: "data"}

# The class, the type and the uses of each key of the estate.
AES = (CKO_SECRET_KEY, CKK_AES, [CKA_ENCRYPT, CKA_DECRYPT])
KEYS = {
    "aes": AES,
    "hmac": (CKO_SECRET_KEY, CKK_GENERIC_SECRET, [CKA_SIGN, CKA_VERIFY]),
    "rsa": (CKO_PRIVATE_KEY, CKK_RSA, [CKA_SIGN]),
    "p256": (CKO_PRIVATE_KEY, CKK_EC, [CKA_SIGN]),
    "fixed": AES,
}
USES = {
    CKO_SECRET_KEY: [CKA_ENCRYPT, CKA_DECRYPT, CKA_SIGN, CKA_VERIFY, CKA_WRAP, CKA_UNWRAP, CKA_DERIVE],
    CKO_PRIVATE_KEY: [CKA_DECRYPT, CKA_SIGN, CKA_UNWRAP, CKA_DERIVE],
}

UNDER_RSA = {
    "oaep-sha256": RSAOAEPMechanism(CKM_SHA256, CKG_MGF1_SHA256),
    "oaep-sha1": RSAOAEPMechanism(CKM_SHA_1, CKG_MGF1_SHA1),
    "pkcs1": Mechanism(CKM_RSA_PKCS),
}
# Modules disagree about the number of RFC 5649, so the source and the target try each number.
UNDER_AES = {
    "0x210b": Mechanism(0x210B),
    "0x210a": Mechanism(0x210A),
    "kw": Mechanism(0x2109),
    "cbc-pad": Mechanism(CKM_AES_CBC_PAD, bytes(16)),
}
MECHANISMS = {**UNDER_RSA, **UNDER_AES}
# NSS unwraps an EC private key only with this attribute, CKA_NSS_DB.
NSS_PUBLIC_VALUE = 0xD5A0DB00


def template_of(label):
    key_class, key_type, uses = KEYS[label]
    return [(CKA_CLASS, key_class), (CKA_KEY_TYPE, key_type), *PROTECTED, *((use, use in uses) for use in USES[key_class])]


def require(code):
    if code != CKR_OK:
        raise PyKCS11Error(code)


def initialize_nss(module, parameters):
    """PyKCS11 cannot pass parameters to C_Initialize, but it accepts a module that is initialized already."""
    functions = ctypes.POINTER(ctypes.c_void_p)()
    ctypes.CDLL(module).C_GetFunctionList(ctypes.byref(functions))
    text = ctypes.create_string_buffer(parameters.encode())
    arguments = struct.pack("4PL2P", 0, 0, 0, 0, CKF_OS_LOCKING_OK, ctypes.addressof(text), 0)
    require(ctypes.CFUNCTYPE(ctypes.c_ulong, ctypes.c_char_p)(functions[1])(arguments))


class Token:
    def __init__(self, access):
        self.is_nss = "parameters" in access
        if self.is_nss:
            initialize_nss(access["module"], access["parameters"])
        self.library = PyKCS11Lib()
        self.library.load(access["module"])
        slots = self.library.getSlotList(True)
        [slot] = [slot for slot in slots if self.library.getTokenInfo(slot).label.strip("\0 ") == access["token"]]
        self.session = self.library.openSession(slot, CKF_SERIAL_SESSION | CKF_RW_SESSION)
        try:
            self.session.login(access["pin"])
        except PyKCS11Error as error:
            if error.value != CKR_USER_ALREADY_LOGGED_IN:
                raise
        # The temporary objects of a move by hand, by their names.
        self.helpers = {}

    def close(self):
        self.clean_up()
        self.session.closeSession()
        self.library.lib.C_Finalize()

    def read(self, handle, attribute):
        [value] = self.session.getAttributeValue(handle, [attribute])
        return bytes(value) if isinstance(value, tuple) else value

    def find(self, object_class, label):
        [handle] = self.session.findObjects([(CKA_CLASS, object_class), (CKA_LABEL, label)])
        return handle

    def fill(self, labels, is_exportable):
        """Creates the keys of the estate. Exportable key pairs get a certificate."""
        for label in labels:
            name = [(CKA_TOKEN, True), (CKA_LABEL, label), (CKA_ID, label.encode())]
            template = name + template_of(label) + [(CKA_EXTRACTABLE, is_exportable and label != "fixed")]
            if KEYS[label][0] == CKO_SECRET_KEY:
                mechanism = CKM_GENERIC_SECRET_KEY_GEN if label == "hmac" else CKM_AES_KEY_GEN
                self.session.generateKey(template + [(CKA_VALUE_LEN, 32)], Mechanism(mechanism))
            else:
                size, mechanism = (RSA_SIZE, CKM_RSA_PKCS_KEY_PAIR_GEN) if label == "rsa" else ([(CKA_EC_PARAMS, P256)], CKM_EC_KEY_PAIR_GEN)
                uses = [(CKA_PRIVATE, False), (CKA_VERIFY, True), (CKA_ENCRYPT, False), (CKA_WRAP, False)]
                if not is_exportable:
                    # A TPM derives the uses of a pair itself, and refuses a template that differs.
                    uses, template = [], name + PROTECTED + [(CKA_EXTRACTABLE, False)]
                self.session.generateKeyPair(name + size + uses, template, Mechanism(mechanism))
                if is_exportable:
                    self.session.createObject(name + certificate_template(label, self.public_key(label)))

    def public_key(self, label):
        handle = self.find(CKO_PUBLIC_KEY, label)
        if label == "rsa":
            return rsa.RSAPublicNumbers(65537, int.from_bytes(self.read(handle, CKA_MODULUS), "big")).public_key()
        return ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), self.read(handle, CKA_EC_POINT)[-65:])

    def objects(self):
        """Lists every object on the token, with the protection of a key and the hash of a certificate."""
        objects = []
        for handle in self.session.findObjects([(CKA_TOKEN, True)]):
            object_class = self.read(handle, CKA_CLASS)
            entry = {"class": CLASSES.get(object_class, hex(object_class)), "label": self.read(handle, CKA_LABEL)}
            if object_class in USES:
                entry["isSensitive"] = self.read(handle, CKA_SENSITIVE)
            if object_class == CKO_CERTIFICATE:
                entry["sha256"] = hashlib.sha256(self.read(handle, CKA_VALUE)).hexdigest()
            objects.append(entry)
        return sorted(objects, key=lambda entry: (entry["label"] or "", entry["class"]))

    def identify(self, label):
        """Uses a key. Returns its ciphertext or HMAC, or the public key with which OpenSSL has verified its signature."""
        result = self.use(label, label)
        if KEYS[label][0] == CKO_SECRET_KEY:
            return result.hex()
        public_key = self.public_key(label)
        verify(public_key, result)
        return public_key.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo).hex()

    def handle_of(self, name):
        return self.helpers[name] if name in self.helpers else self.find(KEYS[name][0], name)

    def use(self, label, name):
        """Uses the object `name` as an application uses the key `label` of the estate."""
        digest = hashlib.sha256(MESSAGE).digest()
        signing = {"hmac": (MESSAGE, CKM_SHA256_HMAC), "rsa": (SHA256_PREFIX + digest, CKM_RSA_PKCS), "p256": (digest, CKM_ECDSA)}
        if label in signing:
            call, data, mechanism = "C_Sign", signing[label][0], Mechanism(signing[label][1])
        else:
            call, data, mechanism = "C_Encrypt", MESSAGE, Mechanism(CKM_AES_ECB)
        # PyKCS11's own methods ask for the length first, and the second call sometimes fails through Caml Crush.
        functions, session, result = self.session.lib, self.session.session, ckbytelist(bytes(512))
        require(getattr(functions, call + "Init")(session, mechanism.to_native(), self.handle_of(name)))
        require(getattr(functions, call)(session, ckbytelist(data), result))
        return bytes(result)

    def keep(self, name, handle):
        if name in self.helpers:
            self.session.destroyObject(self.helpers[name])
        self.helpers[name] = handle

    def clean_up(self):
        while self.helpers:
            self.session.destroyObject(self.helpers.popitem()[1])

    def generate_pair(self, is_on_token):
        place = [(CKA_TOKEN, is_on_token), (CKA_ID, b"by hand")]
        public, private = self.session.generateKeyPair(place + RSA_SIZE + [(CKA_WRAP, True)], place + PROTECTED + [(CKA_UNWRAP, True), (CKA_DECRYPT, False)])
        self.keep("public", public)
        self.keep("private", private)
        return self.read(public, CKA_MODULUS)

    def import_public_key(self, modulus, is_on_token):
        template = [(CKA_CLASS, CKO_PUBLIC_KEY), (CKA_KEY_TYPE, CKK_RSA), (CKA_MODULUS, modulus), RSA_SIZE[1], (CKA_WRAP, True), (CKA_ENCRYPT, False)]
        self.keep("public", self.session.createObject(template + [(CKA_TOKEN, is_on_token)]))

    def generate_aes(self, name, use, is_on_token):
        uses = [(each, each == use) for each in USES[CKO_SECRET_KEY]]
        template = PROTECTED + uses + [(CKA_TOKEN, is_on_token), (CKA_VALUE_LEN, 32), (CKA_EXTRACTABLE, name == "kek")]
        self.keep(name, self.session.generateKey(template))

    def wrap(self, wrapping_key, name, mechanism):
        return bytes(self.session.wrapKey(self.helpers[wrapping_key], self.handle_of(name), MECHANISMS[mechanism]))

    def unwrap(self, unwrapping_key, label, wrapped, mechanism, is_on_token):
        """Creates the helper "kek", or the helper "copy" for a key of the estate."""
        kek = [(CKA_CLASS, CKO_SECRET_KEY), (CKA_KEY_TYPE, CKK_AES), *PROTECTED, (CKA_UNWRAP, True), (CKA_ENCRYPT, False), (CKA_DECRYPT, False)]
        template = (kek if label == "kek" else template_of(label)) + [(CKA_TOKEN, is_on_token)]
        if self.is_nss and label in ("rsa", "p256"):
            template.append((NSS_PUBLIC_VALUE, b"by hand"))
        unwrap = lambda more: self.session.unwrapKey(self.helpers[unwrapping_key], wrapped, template + more, MECHANISMS[mechanism])
        try:
            handle = unwrap([])
        except PyKCS11Error:
            # Some modules need the length of a secret, and others refuse it.
            handle = unwrap([(CKA_VALUE_LEN, 32)])
        self.keep("kek" if label == "kek" else "copy", handle)


def certificate_template(label, public_key):
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, label)])
    now = datetime.datetime.utcnow()
    builder = x509.CertificateBuilder(name, name, public_key, 1, now, now + datetime.timedelta(days=30))
    der = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(serialization.Encoding.DER)
    names = [(CKA_SUBJECT, name.public_bytes()), (CKA_ISSUER, name.public_bytes()), (CKA_SERIAL_NUMBER, b"\2\1\1")]
    return [(CKA_CLASS, CKO_CERTIFICATE), (CKA_CERTIFICATE_TYPE, CKC_X_509), (CKA_PRIVATE, False), (CKA_VALUE, der), *names]


def verify(public_key, signature):
    if isinstance(public_key, rsa.RSAPublicKey):
        public_key.verify(signature, MESSAGE, padding.PKCS1v15(), hashes.SHA256())
    else:
        r, s = int.from_bytes(signature[:32], "big"), int.from_bytes(signature[32:], "big")
        public_key.verify(utils.encode_dss_signature(r, s), MESSAGE, ec.ECDSA(hashes.SHA256()))


def works(action):
    try:
        return action() is not False
    except (PyKCS11Error, InvalidSignature):
        return False


def move_by_hand(source, target, labels):
    """Returns a way for each key that has one. No way shows a key or a KEK in plaintext. "fixed" only needs a successor."""
    ways = {}
    identities = {label: source.identify(label) for label in labels}

    def send(label, wrapping_key, unwrapping_key, wrap_with, unwrap_with):
        target.unwrap(unwrapping_key, label, source.wrap(wrapping_key, label, wrap_with), unwrap_with, is_on_token)
        if label == "kek":
            return True
        result, identity = target.use(label, "copy"), bytes.fromhex(identities[label])
        return result == identity if KEYS[label][0] == CKO_SECRET_KEY else verify(serialization.load_der_public_key(identity), result)

    def try_each_key(way, *route):
        for label in labels:
            if label != "fixed" and label not in ways and works(lambda: send(label, *route)):
                ways[label] = way

    for is_on_token in (False, True):
        # Token objects are slow, so they are only for modules on which no session object has arrived.
        if set(ways) - {"fixed"}:
            break
        if "fixed" in labels and works(lambda: (target.generate_aes("copy", CKA_ENCRYPT, is_on_token), target.use("fixed", "copy"))):
            ways["fixed"] = "a successor"
        if not works(lambda: source.import_public_key(target.generate_pair(is_on_token), is_on_token)):
            continue
        for outer in UNDER_RSA:
            try_each_key(outer, "public", "private", outer, outer)
            if works(lambda: (source.generate_aes("kek", CKA_WRAP, is_on_token), send("kek", "public", "private", outer, outer))):
                for wrap_with, unwrap_with in itertools.product(UNDER_AES, repeat=2):
                    try_each_key(f"{outer}, then {wrap_with} and {unwrap_with}", "kek", "kek", wrap_with, unwrap_with)
    return ways


class TokenProcess(BaseManager):
    """Gives a token a process of its own, because two versions of one library cannot share a process."""


TokenProcess.register("Token", Token)


def answer(request):
    if request["do"] == "move":
        with TokenProcess() as first, TokenProcess() as second:
            source, target = first.Token(request["source"]), second.Token(request["target"])
            ways = move_by_hand(source, target, request["labels"])
            source.close()
            target.close()
            return ways
    token = Token(request["token"])
    if request["do"] == "fill":
        token.fill(request["labels"], request["isExportable"])
    objects = token.objects()
    labels = [entry["label"] for entry in objects if entry["label"] in KEYS and entry["class"] in ("secret", "private")]
    content = {"objects": objects, "identities": {label: token.identify(label) for label in labels}}
    token.close()
    return content


print(json.dumps(answer(json.load(sys.stdin))))
