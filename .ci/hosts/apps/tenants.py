"""A Django application with a key per tenant, whose models are in shop: tenants.py COMMAND

    NUMBER       runs like orders.py. Each round signs a tenant up, reads and saves records of active tenants, and tries
                 the key of a suspended tenant. No call is retried, so the first failure ends the program.
    install      creates the tables, and the records of the first TENANTS tenants
    check        checks the tenants that a move is most likely to get wrong
    save-late    loads records of the quiet tenants, prints a line, and saves them once it has read a line
    dump REGION  prints the data keys of a region's active tenants, for meridian decrypt --batch

MOVING_SIGN_UPS is the region, old or new, that gets the keys of new tenants that move.
"""

import itertools
import json
import os
import random
import subprocess
import sys
import time
from base64 import b64encode
from pathlib import Path

import django
from alibabacloud_kms20160120.models import DecryptRequest, GenerateDataKeyRequest
from alibabacloud_tea_openapi.exceptions import ClientException
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from psycopg.conninfo import conninfo_to_dict

url = conninfo_to_dict(os.environ["APPLICATION_DB"])
database = {"ENGINE": "django.db.backends.postgresql", "NAME": url["dbname"], "USER": url["user"], "HOST": url["host"]}
settings.configure(INSTALLED_APPS=["shop"], DATABASES={"default": database})
django.setup()
from shop.models import KINDS, Invoice, Mailbox, Tenant  # noqa: E402

sys.path.insert(0, os.getcwd())
if sys.argv[1] != "install":  # The story deploys this module only afterwards.
    import keys

FIRST_TENANTS = int(os.environ["TENANTS"])
RECORDS_PER_KIND = 14  # With the arrays and the history, a tenant starts with about 100 ciphertexts.
QUIET_TENANTS = [98, 99]  # One stays and one moves. Only save-late saves their records.
DENIALS = ["Forbidden.NoPermission", "InvalidParameter.WrongRegion", "Rejected.PendingDeletion"]


def meridian(settings_file, *arguments, stdin=""):
    command = ["bash", "-c", 'set -a; . ~/region/"$0"; meridian "$@"', settings_file, *arguments]
    return subprocess.check_output(command, input=stdin, text=True)


def install():
    call_command("migrate", run_syncdb=True, verbosity=0)
    tenants = Tenant.objects.bulk_create(Tenant(id=n, moves=n % 3 == 0) for n in range(FIRST_TENANTS))
    with connection.cursor() as cursor:
        cursor.execute(f"CREATE SEQUENCE added_tenants START {FIRST_TENANTS}")
    for kind in KINDS:
        records = [kind(tenant=tenant) for tenant in tenants for _ in range(RECORDS_PER_KIND)]
        slots = [(r, i, b64encode(os.urandom(32)).decode())
                 for r in records for i in range(random.randint(1, 3) if kind is Mailbox else 1)]
        rows = ({"id": str(n), "key_id": f"alias/tenant-{r.tenant_id}", "context": r.context(i), "plaintext": key}
                for n, (r, i, key) in enumerate(slots))
        batch = "\n".join(map(json.dumps, rows))
        output = meridian("app.env", "encrypt", "alias/tenant-0", "--batch", "--quiet", stdin=batch)
        for (record, position, key), line in zip(slots, output.splitlines(), strict=True):
            record.set_key(position, key, json.loads(line)["ciphertext"])
        kind.objects.bulk_create(records)
    Invoice.history.bulk_history_create(Invoice.objects.all())


def sign_up():
    """Creates a tenant, and its key as the user onboarding."""
    with connection.cursor() as cursor:
        [number] = cursor.execute("SELECT nextval('added_tenants')").fetchone()
    moves = number % 3 == 0
    region = os.environ["MOVING_SIGN_UPS"] if moves else "old"
    meridian(f"onboarding-{region}.env", "key", "create", "--alias", f"alias/tenant-{number}", "--if-missing",
             "--quiet", "--tag", "app=orders", "--tag", f"residency={'shanghai' if moves else 'hangzhou'}")
    return Tenant.objects.create(id=number, moves=moves, region=region)


def write(record):
    """Saves a record with a new data key from its tenant's region."""
    keys.writer = getattr(keys, record.tenant.region)
    position = record.next_position()
    record.set_key(position, *keys.generate_data_key(f"alias/tenant-{record.tenant_id}", record.context(position)))
    record.save()


def read(record):
    for ciphertext, context, expected in record.data_keys():
        if keys.decrypt(ciphertext, context) != expected:
            sys.exit(f"a data key of {record} has changed")


def check_denied(tenant):
    """Ends the program unless both regions deny a suspended tenant's key."""
    [(ciphertext, context, _)] = tenant.invoice_set.first().data_keys()
    generate = GenerateDataKeyRequest(key_id=f"alias/tenant-{tenant.id}", key_spec="AES_256")
    decrypt = DecryptRequest(ciphertext_blob=ciphertext, encryption_context=context)
    for client in keys.old, keys.new:
        for call, request in (client.generate_data_key, generate), (client.decrypt, decrypt):
            try:
                call(request)
            except ClientException as error:
                if error.code not in DENIALS:
                    raise
            else:
                sys.exit(f"the suspended tenant {tenant.id} has access")


def serve(kind):
    write(kind(tenant=sign_up()))
    for moves in True, False:
        tenants = Tenant.objects.filter(state="active", moves=moves, id__lt=FIRST_TENANTS).exclude(id__in=QUIET_TENANTS)
        viewed, edited = kind.objects.filter(tenant=tenants.order_by("?").first()).order_by("?")[:2]
        read(viewed)
        write(edited)
        time.sleep(0.15)  # Limits the load, and lets a run move the row before it is saved.
        viewed.views += 1
        viewed.save()  # Django writes every column.
    for tenant in Tenant.objects.filter(state="suspended").order_by("-moves", "?")[:1]:
        check_denied(tenant)


match sys.argv[1:]:
    case ["install"]:
        install()
    case ["check"]:
        for tenant in Tenant.objects.filter(state="suspended"):
            check_denied(tenant)
        for tenant in Tenant.objects.filter(state="active", moves=True, id__gte=FIRST_TENANTS):
            write(Invoice(tenant=tenant))
    case ["save-late"]:
        loaded = [kind.objects.filter(tenant=tenant).first() for kind in KINDS for tenant in QUIET_TENANTS]
        input("loaded\n")
        for record in loaded:
            record.save()
    case ["dump", region]:
        chosen = {"tenant__state": "active", "tenant__region": region}
        records = [record for kind in KINDS for record in kind.objects.filter(**chosen)]
        records += [past.instance for past in Invoice.history.filter(**chosen)]
        for n, (ciphertext, context, expected) in enumerate(key for record in records for key in record.data_keys()):
            print(json.dumps({"id": str(n), "ciphertext": ciphertext, "context": context, "expected": expected}))
    case _:
        with open("rounds", "a") as rounds:
            for kind in itertools.cycle(KINDS):
                if Path("stop").exists():
                    break
                serve(kind)
                print(kind.__name__, file=rounds, flush=True)
