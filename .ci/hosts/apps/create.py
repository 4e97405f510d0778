# Creates and changes keys in a loop, with boto3's standard mode and its three attempts. The output is that of ../busy.
import time

import boto3
from botocore.config import Config

kms = boto3.client("kms", endpoint_url="https://kms.example.internal:9410", config=Config(retries={"mode": "standard"}))
while True:
    started = time.monotonic()
    try:
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        kms.update_key_description(KeyId=key, Description=key)
        outcome, detail = "ok", key
    except Exception as error:
        outcome, detail = "failed", repr(error)
    print(outcome, round((time.monotonic() - started) * 1000), detail, flush=True)
    time.sleep(0.2)
