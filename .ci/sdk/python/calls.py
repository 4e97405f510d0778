"""Each SDK encrypts, moves a data key, reports a disabled key, and then decrypts every file in ciphertexts/."""
import json
from base64 import b64decode, b64encode
from pathlib import Path

from alibabacloud_kms20160120 import models
from alibabacloud_kms20160120.client import Client
from alibabacloud_tea_openapi.exceptions import ClientException
from alibabacloud_tea_openapi.models import Config
from aliyunsdkcore.acs_exception.exceptions import ServerException
from aliyunsdkcore.client import AcsClient
from aliyunsdkkms.request.v20160120.DecryptRequest import DecryptRequest
from aliyunsdkkms.request.v20160120.EncryptRequest import EncryptRequest
from aliyunsdkkms.request.v20160120.GenerateDataKeyRequest import GenerateDataKeyRequest
from botocore.exceptions import ClientError

from regions import CONTEXT, PLAINTEXT, Region


class Current:
    disabled = "Rejected.Disabled"

    def __init__(self, region):
        self.client = Client(Config(endpoint=region.endpoint, ca="ca.crt",
                                    access_key_id=region.access_key, access_key_secret=region.secret))

    def encrypt(self, key, plaintext):
        request = models.EncryptRequest(key_id=key, plaintext=b64encode(plaintext).decode(), encryption_context=CONTEXT)
        return self.client.encrypt(request).body.ciphertext_blob

    def decrypt(self, blob):
        request = models.DecryptRequest(ciphertext_blob=blob, encryption_context=CONTEXT)
        return b64decode(self.client.decrypt(request).body.plaintext)

    def data_key(self, key):
        body = self.client.generate_data_key(models.GenerateDataKeyRequest(key_id=key, encryption_context=CONTEXT)).body
        return b64decode(body.plaintext), body.ciphertext_blob


class Classic:
    disabled = "Rejected.Disabled"

    def __init__(self, region):
        self.client = AcsClient(region.access_key, region.secret, region.id, verify="ca.crt")
        self.client.add_endpoint(region.id, "Kms", region.endpoint)

    def send(self, request):
        request.set_EncryptionContext(json.dumps(CONTEXT))
        return json.loads(self.client.do_action_with_exception(request))

    def encrypt(self, key, plaintext):
        request = EncryptRequest()
        request.set_KeyId(key)
        request.set_Plaintext(b64encode(plaintext).decode())
        return self.send(request)["CiphertextBlob"]

    def decrypt(self, blob):
        request = DecryptRequest()
        request.set_CiphertextBlob(blob)
        return b64decode(self.send(request)["Plaintext"])

    def data_key(self, key):
        request = GenerateDataKeyRequest()
        request.set_KeyId(key)
        response = self.send(request)
        return b64decode(response["Plaintext"]), response["CiphertextBlob"]


class Boto3:
    disabled = "DisabledException"

    def __init__(self, region):
        self.client = region.aws_client(region.id)

    def encrypt(self, key, plaintext):
        response = self.client.encrypt(KeyId=key, Plaintext=plaintext, EncryptionContext=CONTEXT)
        return b64encode(response["CiphertextBlob"]).decode()

    def decrypt(self, blob):
        return self.client.decrypt(CiphertextBlob=b64decode(blob), EncryptionContext=CONTEXT)["Plaintext"]

    def data_key(self, key):
        response = self.client.generate_data_key(KeyId=key, KeySpec="AES_256", EncryptionContext=CONTEXT)
        return response["Plaintext"], b64encode(response["CiphertextBlob"]).decode()


def code_for_disabled_key(client):
    try:
        client.encrypt("alias/disabled", PLAINTEXT)
    except ClientException as error:
        return error.code
    except ServerException as error:
        return error.get_error_code()
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "no error"


SDKS = {"python-current": Current, "python-classic": Classic, "python-boto3": Boto3}

for name, sdk in SDKS.items():
    home = sdk(Region("HOME"))
    Path("ciphertexts", name).write_text(home.encrypt("alias/orders", PLAINTEXT))

    destination = sdk(Region("DESTINATION"))
    data_key, blob = home.data_key("alias/orders")
    assert len(data_key) == 32, f"{name}: the data key has {len(data_key)} bytes"
    moved = destination.encrypt("alias/moved", home.decrypt(blob))
    assert destination.decrypt(moved) == data_key, f"{name}: the move changed the data key"

    code = code_for_disabled_key(home)
    assert code == sdk.disabled, f"{name}: a disabled key gives {code}"

for name, sdk in SDKS.items():
    home = sdk(Region("HOME"))
    for file in Path("ciphertexts").iterdir():
        assert home.decrypt(file.read_text()) == PLAINTEXT, f"{name}: wrong plaintext for {file}"
        print(name, "decrypts", file)
