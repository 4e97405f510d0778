# This file continues the boto3 recipe of docs/guides/python-java.md, which defines the client kms. The arguments are
# aliases and ARNs. The program encrypts under each of them, keeps every ciphertext, and decrypts it by the same name, as
# SOPS does. It prints "ok MILLISECONDS" for each round, and exits at the first failure. Once the file "finish" exists,
# it decrypts all of its ciphertexts, and exits with code 0.
import os
import sys
import time
from collections import namedtuple

Stored = namedtuple("Stored", "name key_arn plaintext ciphertext")


def encrypt(name):
    plaintext = os.urandom(32)
    response = kms.encrypt(KeyId=name, Plaintext=plaintext)
    return Stored(name, response["KeyId"], plaintext, response["CiphertextBlob"])


def decrypt(batch):
    for stored in batch:
        response = kms.decrypt(KeyId=stored.name, CiphertextBlob=stored.ciphertext)
        assert response["Plaintext"] == stored.plaintext, f"{stored.name} returned another plaintext"
        assert response["KeyId"] == stored.key_arn, f"got the ARN {response['KeyId']}, want {stored.key_arn}"


batches = []
while not os.path.exists("finish"):
    started = time.monotonic()
    batches.append([encrypt(name) for name in sys.argv[1:]])
    for first, latest in zip(batches[0], batches[-1]):
        assert latest.key_arn == first.key_arn, f"{first.name} names {latest.key_arn}, want {first.key_arn}"
    decrypt(batches[0])
    decrypt(batches[len(batches) // 2])
    decrypt(batches[-1])
    print("ok", round((time.monotonic() - started) * 1000), flush=True)
    time.sleep(0.2)

for batch in batches:
    decrypt(batch)
