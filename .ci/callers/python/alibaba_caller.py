"""Runs the manual's recipe for Alibaba Cloud's SDK."""
import base64

from alibabacloud_kms20160120.models import DecryptRequest, EncryptRequest

import alibaba_recipe as recipe
import caller

arguments = caller.parse_arguments()
kms = recipe.kms if arguments.mode == "retry" else recipe.kms_changes


def encrypt(key, plaintext):
    request = EncryptRequest(key_id=key, plaintext=base64.b64encode(plaintext).decode())
    return recipe.call(kms.encrypt, request).body.ciphertext_blob


def decrypt(blob):
    response = recipe.call(kms.decrypt, DecryptRequest(ciphertext_blob=blob))
    return base64.b64decode(response.body.plaintext)


caller.run(arguments, encrypt, decrypt)
