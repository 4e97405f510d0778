# Tries to use a revoked key and a revoked user twice a second: revoked.py [--once]
#
# The environment has the access key of a user who may use alias/retired, and that of the revoked user in REVOKED_ID and
# REVOKED_SECRET. Each round prints the outcome of both calls: "served", "unreachable" or an error code.
import os
import sys
import time

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

config = Config(connect_timeout=1, read_timeout=1, retries={"total_max_attempts": 1})
user = boto3.client("kms", config=config)
revoked_user = boto3.client(
    "kms", aws_access_key_id=os.environ["REVOKED_ID"], aws_secret_access_key=os.environ["REVOKED_SECRET"], config=config
)


def outcome(client, key):
    try:
        client.encrypt(KeyId=key, Plaintext=b"hello")
        return "served"
    except ClientError as error:
        return error.response["Error"]["Code"]
    except BotoCoreError:
        return "unreachable"


while True:
    print(outcome(user, "alias/retired"), outcome(revoked_user, "alias/payments"), flush=True)
    if "--once" in sys.argv:
        break
    time.sleep(0.5)
