"""Encrypts or decrypts with AWS's SDK for Python, as an application does. Arguments: URL, `encrypt` and a key, or `decrypt`. The data is in stdin."""
import sys
from base64 import b64decode, b64encode

import boto3

url, action, *key = sys.argv[1:]
kms = boto3.client("kms", endpoint_url=url, region_name="eu-west-1")
data = sys.stdin.buffer.read()
if action == "encrypt":
    print(b64encode(kms.encrypt(KeyId=key[0], Plaintext=data)["CiphertextBlob"]).decode())
else:
    sys.stdout.buffer.write(kms.decrypt(CiphertextBlob=b64decode(data))["Plaintext"])
