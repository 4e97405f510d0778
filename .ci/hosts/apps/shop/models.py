"""The Django models of tenants.py. Each kind of record stores its wrapped data keys in another way."""

import base64

from django.db import models
from simple_history.models import HistoricalRecords


class Tenant(models.Model):
    id = models.IntegerField(primary_key=True)
    moves = models.BooleanField()
    region = models.TextField(default="old")  # gets the tenant's writes
    state = models.TextField(default="active")


class Record(models.Model):
    """A subclass has wrapped(), which returns its ciphertexts in Base64, and store(), which adds or replaces one."""

    tenant = models.ForeignKey(Tenant, models.PROTECT)
    expected = models.JSONField(default=list)  # the plaintexts, for the checks
    views = models.IntegerField(default=0)

    class Meta:
        abstract = True

    def context(self, position):
        return {"tenant": str(self.tenant_id)}

    def next_position(self):
        return 0

    def set_key(self, position, plaintext, ciphertext):
        self.expected[position:] = [plaintext]
        self.store(ciphertext)

    def data_keys(self):
        for position, (ciphertext, expected) in enumerate(zip(self.wrapped(), self.expected, strict=True)):
            yield ciphertext, self.context(position), expected


class Invoice(Record):
    dek = models.TextField()
    history = HistoricalRecords(history_user_id_field=models.IntegerField(null=True))

    def wrapped(self):
        return [self.dek]

    def store(self, ciphertext):
        self.dek = ciphertext


class File(Record):
    dek = models.BinaryField()

    def wrapped(self):
        return [base64.b64encode(self.dek).decode()]

    def store(self, ciphertext):
        self.dek = base64.b64decode(ciphertext)


class Job(Record):
    doc = models.JSONField()

    def wrapped(self):
        return [self.doc["dek"]]

    def store(self, ciphertext):
        self.doc = {"state": "queued", "dek": ciphertext}


class Token(Record):
    dek = models.TextField()

    def wrapped(self):
        return [self.dek.removeprefix("v1:")]

    def store(self, ciphertext):
        self.dek = f"v1:{ciphertext}"


class Mailbox(Record):
    keyring = models.JSONField(default=list)

    def context(self, position):
        return super().context(position) | {"gen": str(position)}

    def next_position(self):
        return len(self.keyring)

    def wrapped(self):
        return [entry["dek"] for entry in self.keyring]

    def store(self, ciphertext):
        self.keyring.append({"gen": len(self.keyring), "dek": ciphertext})


KINDS = [Invoice, File, Job, Token, Mailbox]
