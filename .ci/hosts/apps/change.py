# Changes a key's description with boto3's default retries: change.py KEY DESCRIPTION GATE
#
# The program prints the status of each attempt. A retry waits until the file GATE exists, so that the result does not
# depend on boto3's random pauses.
import os
import sys
import time

import boto3

key, description, gate = sys.argv[1:]


def after_attempt(response_dict, exception, **_):
    print(exception or response_dict["status_code"], flush=True)
    while not os.path.exists(gate):
        time.sleep(0.1)


kms = boto3.client("kms")
kms.meta.events.register("response-received", after_attempt)
kms.update_key_description(KeyId=key, Description=description)
