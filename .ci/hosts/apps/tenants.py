"""An application with a key per tenant: tenants.py NAME

It runs like orders.py. Each round signs a tenant up, writes and reads rows of active tenants in each table, and tries
the keys of a suspended tenant. No call is retried, so the first failure ends the program.

MOVING_SIGN_UPS is the region, old or new, that gets the keys of new tenants that move. With the NAME check, the
program only checks the tenants that a move is most likely to get wrong.
"""

import itertools
import os
import subprocess
import sys
import time
from pathlib import Path

from alibabacloud_kms20160120.models import DecryptRequest, GenerateDataKeyRequest
from alibabacloud_tea_openapi.exceptions import ClientException

sys.path.insert(0, os.getcwd())
import keys  # noqa: E402

CLIENTS = {"old": keys.old, "new": keys.new}
# The column of each table, and the SQL that makes its value from a ciphertext.
COLUMNS = {
    "data_keys": ("wrapped_key", "'{}'"),
    "files": ("wrapped_key", "decode('{}', 'base64')"),
    "jobs": ("doc", "jsonb_build_object('state', 'queued', 'key', '{}')"),
}


def query(sql):
    output = subprocess.check_output(["psql", "-XAtq", os.environ["APPLICATION_DB"], "-c", sql], text=True)
    return [line.split("|") for line in output.splitlines()]


def context(row):
    return {"app": "orders", "row": str(row)}


def sign_up():
    """Creates a tenant's key as the user onboarding, and returns the tenant and its region."""
    [[tenant]] = query("SELECT nextval('added_tenants')")
    moves = int(tenant) % 2 == 0
    region = os.environ["MOVING_SIGN_UPS"] if moves else "old"
    create = (f"meridian key create --alias alias/tenant-{tenant} --tag app=orders --if-missing --quiet"
              f" --tag residency={'shanghai' if moves else 'hangzhou'}")
    settings = Path.home() / "region" / f"onboarding-{region}.env"
    subprocess.run(["bash", "-c", f"set -a; . '{settings}'; {create}"], check=True, stdout=subprocess.DEVNULL)
    query(f"INSERT INTO tenants VALUES ({tenant}, {moves}, '{region}', 'active')")
    return tenant, region


def write(table, tenant, region, row=None):
    """Adds or replaces a row, with a data key from the tenant's region."""
    if row is None:
        [[row]] = query("SELECT nextval('added_rows')")
    keys.writer = CLIENTS[region]
    plaintext, ciphertext = keys.generate_data_key(f"alias/tenant-{tenant}", context(row))
    column, value = COLUMNS[table]
    query(f"""INSERT INTO {table} (id, tenant, {column}, expected)
        VALUES ({row}, {tenant}, {value.format(ciphertext)}, '{plaintext}')
        ON CONFLICT ON CONSTRAINT {table}_pkey DO UPDATE SET {column} = excluded.{column}, expected = excluded.expected""")


def read(table, tenant):
    """Decrypts one of a tenant's rows, and returns its id."""
    for row, ciphertext, expected in query(f"""SELECT id, ciphertext, expected FROM all_rows
            WHERE source = '{table}' AND tenant = {tenant} ORDER BY random() LIMIT 1"""):
        if keys.decrypt(ciphertext, context(row)) != expected:
            sys.exit(f"the data key of row {row} of {table} has changed")
        return row


def check_denied(tenant):
    """Ends the program unless both regions deny a suspended tenant's key."""
    [[row, ciphertext]] = query(f"SELECT id, ciphertext FROM all_rows WHERE tenant = {tenant} ORDER BY random() LIMIT 1")
    generate = GenerateDataKeyRequest(key_id=f"alias/tenant-{tenant}", key_spec="AES_256")
    decrypt = DecryptRequest(ciphertext_blob=ciphertext, encryption_context=context(row))
    for region, client in CLIENTS.items():
        for call, request in (client.generate_data_key, generate), (client.decrypt, decrypt):
            try:
                call(request)
            except ClientException as error:
                if error.code not in ("Forbidden.NoPermission", "InvalidParameter.WrongRegion", "Rejected.PendingDeletion"):
                    raise
            else:
                sys.exit(f"the suspended tenant {tenant} has access in the {region} region")


def serve(table):
    write(table, *sign_up())
    for group in "moves", "NOT moves":
        [[tenant, region]] = query(f"SELECT id, region FROM tenants WHERE state = 'active' AND {group} ORDER BY random() LIMIT 1")
        write(table, tenant, region, read(table, tenant))
    for [tenant] in query("SELECT id FROM tenants WHERE state = 'suspended' ORDER BY moves DESC, random() LIMIT 1"):
        check_denied(tenant)


def check_all():
    """Tries the keys of all suspended tenants, and writes for each moving tenant that has signed up."""
    for [tenant] in query("SELECT id FROM tenants WHERE state = 'suspended'"):
        check_denied(tenant)
    first = os.environ["TENANTS"]
    for tenant, region in query(f"SELECT id, region FROM tenants WHERE state = 'active' AND moves AND id >= {first}"):
        write("data_keys", tenant, region)


if sys.argv[1] == "check":
    check_all()
    sys.exit()
with open("rounds", "a") as rounds:
    for table in itertools.cycle(COLUMNS):
        if Path("stop").exists():
            break
        serve(table)
        print(table, file=rounds, flush=True)
        time.sleep(0.3)  # Limits the load.
