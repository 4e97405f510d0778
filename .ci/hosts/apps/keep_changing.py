# This file continues the boto3 recipe of docs/guides/python-java.md, whose client kms_changes keeps its connection and
# does not retry. The program changes a key each second, and prints "ok" or "failed ERROR".
import time

key = kms.describe_key(KeyId="alias/payments")["KeyMetadata"]["KeyId"]
while True:
    try:
        kms_changes.update_key_description(KeyId=key, Description=str(time.time()))
        print("ok", flush=True)
    except Exception as error:
        print("failed", repr(error), flush=True)
    time.sleep(1)
