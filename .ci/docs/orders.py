"""An application that keeps its data keys in the table data_keys: orders.py NAME read|write

Each round decrypts the writer's rows and some of the first ones, and adds a line to NAME.rounds. A writer first replaces
or adds one row. No call is retried, so the first failure ends the program. Decrypt names the stored key until the file
omit-key-id exists.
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

# The writer never changes the first rows, so only the migration can move them.
FIXED_ROWS = 10_000
CHANGING_ROWS = 10
FIXED_ROWS_PER_READ = 10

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


def encode(data):
    return base64.b64encode(data).decode()


def write(row):
    key = kms.generate_data_key(KeyId="alias/orders", KeySpec="AES_256", EncryptionContext=context(row))
    values = f"{row}, '{encode(key['CiphertextBlob'])}', '{key['KeyId']}', '{encode(key['Plaintext'])}'"
    query(f"""INSERT INTO data_keys VALUES ({values}) ON CONFLICT (id) DO UPDATE
        SET wrapped_key = excluded.wrapped_key, key_id = excluded.key_id, expected = excluded.expected""")


def read():
    ids = ", ".join(map(str, choose.sample(range(FIXED_ROWS), FIXED_ROWS_PER_READ)))
    rows = query(f"SELECT id, wrapped_key, key_id, expected FROM data_keys WHERE id >= {FIXED_ROWS} OR id IN ({ids})")
    if len(rows) < FIXED_ROWS_PER_READ:
        sys.exit(f"{name}: some of the rows {ids} are missing")
    for row, wrapped, key_id, expected in rows:
        request = {"CiphertextBlob": base64.b64decode(wrapped), "EncryptionContext": context(row)}
        if not Path("omit-key-id").exists():
            request["KeyId"] = key_id
        if encode(kms.decrypt(**request)["Plaintext"]) != expected:
            sys.exit(f"{name}: the data key of row {row} has changed")


choose = random.Random(name)
with open(f"{name}.rounds", "a") as rounds:
    for number in itertools.count():
        if Path("stop").exists():
            break
        if mode == "write":
            write(FIXED_ROWS + number % CHANGING_ROWS)
        read()
        print(number, file=rounds, flush=True)
        time.sleep(0.1)  # Limits the load.
