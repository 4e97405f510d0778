"""An application that keeps its data keys in the table data_keys: orders.py NAME

It runs in a directory that has its settings, and the code of docs/guides/move-region.md as keys.py. Each round adds a
row, replaces another, and reads some rows with both APIs. It then adds a line to the file rounds. No call is retried,
so the first failure ends the program. It ends by itself once the file stop exists.
"""

import base64
import itertools
import os
import random
import subprocess
import sys
import time
from pathlib import Path

import boto3
from botocore.config import Config

sys.path.insert(0, os.getcwd())
import keys  # noqa: E402

FIRST_ROWS = int(os.environ["FIRST_ROWS"])
ALIASES = os.environ["ALIASES"].split()
ROWS_PER_READ = 5


def query(sql):
    output = subprocess.check_output(["psql", "-XAtq", os.environ["APPLICATION_DB"], "-c", sql], text=True)
    return [line.split("|") for line in output.splitlines()]


def context(row):
    return {"app": "orders", "row": str(row)}


def connect_aws(env_file, ca_file):
    lines = Path(env_file).read_text().splitlines()
    settings = dict(line.split("=", 1) for line in lines if line and not line.startswith("#"))
    return boto3.client(
        "kms",
        endpoint_url="https://" + settings["ALIBABA_CLOUD_ENDPOINT"],
        region_name=settings["ALIBABA_CLOUD_REGION_ID"],
        aws_access_key_id=settings["ALIBABA_CLOUD_ACCESS_KEY_ID"],
        aws_secret_access_key=settings["ALIBABA_CLOUD_ACCESS_KEY_SECRET"],
        verify=ca_file,
        config=Config(retries={"total_max_attempts": 1}, proxies={}),
    )


aws_new = connect_aws("new.env", "new-ca.crt")
aws_old = connect_aws("app.env", "ca.crt")


def decrypt_with_aws(ciphertext, encryption_context):
    """Follows the page's rule for the AWS API."""
    request = {"CiphertextBlob": base64.b64decode(ciphertext), "EncryptionContext": encryption_context}
    try:
        response = aws_new.decrypt(**request)
    except aws_new.exceptions.InvalidCiphertextException:
        response = aws_old.decrypt(**request)
    return base64.b64encode(response["Plaintext"]).decode()


def write(row):
    plaintext, ciphertext = keys.generate_data_key(ALIASES[int(row) % len(ALIASES)], context(row))
    query(f"""INSERT INTO data_keys VALUES ({row}, '{ciphertext}', '{plaintext}') ON CONFLICT (id) DO UPDATE
        SET wrapped_key = excluded.wrapped_key, expected = excluded.expected""")


def read(rows):
    ids = ", ".join(map(str, rows))
    found = query(f"SELECT id, wrapped_key, expected FROM data_keys WHERE id IN ({ids})")
    if len(found) != len(set(rows)):
        sys.exit(f"some of the rows {ids} are missing")
    for row, ciphertext, expected in found:
        for decrypt in keys.decrypt, decrypt_with_aws:
            if decrypt(ciphertext, context(row)) != expected:
                sys.exit(f"the data key of row {row} has changed")


choose = random.Random(sys.argv[1])
first_rows = range(1, FIRST_ROWS + 1)
with open("rounds", "a") as rounds:
    for number in itertools.count():
        if Path("stop").exists():
            break
        [[added]] = query("SELECT nextval('added_rows')")
        write(added)
        write(choose.choice(first_rows))
        newest = [int(row) for [row] in query("SELECT id FROM data_keys ORDER BY id DESC LIMIT 2")]
        read(newest + choose.sample(first_rows, ROWS_PER_READ))
        print(number, file=rounds, flush=True)
        time.sleep(0.05)  # Limits the load.
