"""Opens a package for another cloud as its service does, and shares nothing with keyferry: arguments SERVICE HASH PRIVATE_KEY PACKAGE.

Prints the key as JSON: for AES the check value, for RSA and EC the public key (SubjectPublicKeyInfo, base64).
"""
import base64
import json
import sys

from cryptography.hazmat.primitives import hashes, keywrap, serialization
from cryptography.hazmat.primitives.asymmetric import padding
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

service, hash_name, private_key, package = sys.argv[1:]
with open(private_key, "rb") as file:
    wrapping = serialization.load_pem_private_key(file.read(), None)
with open(package, "rb") as file:
    content = file.read()

is_hybrid = True
if service.startswith("azure"):
    transfer = json.loads(content)
    assert transfer["schema_version"] == "1.0.0" and transfer["header"]["enc"] == "CKM_RSA_AES_KEY_WRAP", transfer
    assert transfer["header"]["alg"] == "dir" and transfer["header"]["kid"].startswith("https://"), transfer
    text = transfer["ciphertext"]
    blob = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
elif service == "oracle":
    request = json.loads(content)
    is_hybrid = {"RSA_OAEP_AES_SHA256": True, "RSA_OAEP_SHA256": False}[request["wrappingAlgorithm"]]
    blob = base64.b64decode(request["keyMaterial"], validate=True)
elif service in ("vault", "openbao"):
    blob = base64.b64decode(content, validate=True)
else:
    blob = content

size = wrapping.key_size // 8
digest = hashes.SHA1() if hash_name == "sha1" else hashes.SHA256()
key = wrapping.decrypt(blob[:size] if is_hybrid else blob, padding.OAEP(mgf=padding.MGF1(digest), algorithm=digest, label=None))
if is_hybrid:
    assert len(key) == 32, "the ephemeral key must be AES-256"
    key = keywrap.aes_key_unwrap_with_padding(key, blob[size:])

if key[0] == 0x30 and len(key) > 64:
    # DER: the length in its head must be the length of the whole, with nothing after it.
    private = serialization.load_der_private_key(key, None)
    count = key[1] & 0x7F if key[1] & 0x80 else 0
    length = int.from_bytes(key[2 : 2 + count], "big") if count else key[1]
    assert len(key) == 2 + count + length, "bytes after the end of the DER"
    public = private.public_key().public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    print(json.dumps({"public": base64.b64encode(public).decode()}))
else:
    encryptor = Cipher(algorithms.AES(key), modes.ECB()).encryptor()
    print(json.dumps({"kcv": encryptor.update(bytes(16))[:3].hex(), "bits": len(key) * 8}))
