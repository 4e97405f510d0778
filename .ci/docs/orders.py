"""An application that keeps its data keys in the table data_keys: orders.py NAME read|write

Each round decrypts every row, and adds a line to NAME.rounds. A writer first replaces or adds one row. No call is
retried, so the first failure ends the program. Decrypt names the stored key until the file omit-key-id exists.
"""

import base64
import hashlib
import itertools
import os
import subprocess
import sys
import time
from pathlib import Path

import boto3
from botocore.config import Config

# The writer never changes the first rows again, so only the migration can move them.
FIXED_ROWS = 20
CHANGING_ROWS = 10

name, mode = sys.argv[1:]
kms = boto3.client(
    "kms",
    endpoint_url=os.environ["AWS_ENDPOINT_URL_KMS"],
    config=Config(retries={"total_max_attempts": 1}, proxies={}),
)


def query(sql):
    output = subprocess.check_output(["psql", "-XAtq", os.environ["DB"], "-c", sql], text=True)
    return [line.split("|") for line in output.splitlines()]


def context(row):
    return {"row": str(row)}


def digest(response):
    return hashlib.sha256(response["Plaintext"]).hexdigest()


def new_values(row):
    key = kms.generate_data_key(KeyId="alias/orders", KeySpec="AES_256", EncryptionContext=context(row))
    wrapped = base64.b64encode(key["CiphertextBlob"]).decode()
    return f"({row}, '{wrapped}', '{key['KeyId']}', '{digest(key)}')"


def write(rows):
    values = ", ".join(new_values(row) for row in rows)
    query(f"""INSERT INTO data_keys VALUES {values} ON CONFLICT (id) DO UPDATE
        SET wrapped_key = excluded.wrapped_key, key_id = excluded.key_id, digest = excluded.digest""")


def read():
    rows = query("SELECT id, wrapped_key, key_id, digest FROM data_keys")
    if len(rows) < FIXED_ROWS:
        sys.exit(f"{name}: the table has only {len(rows)} rows")
    for row, wrapped, key_id, expected in rows:
        request = {"CiphertextBlob": base64.b64decode(wrapped), "EncryptionContext": context(row)}
        if not Path("omit-key-id").exists():
            request["KeyId"] = key_id
        if digest(kms.decrypt(**request)) != expected:
            sys.exit(f"{name}: the data key of row {row} has changed")


if mode == "write":
    write(range(FIXED_ROWS))
with open(f"{name}.rounds", "a") as rounds:
    for number in itertools.count():
        if Path("stop").exists():
            break
        if mode == "write":
            write([FIXED_ROWS + number % CHANGING_ROWS])
        read()
        print(number, file=rounds, flush=True)
        time.sleep(0.1)  # Limits the load.
