"""Encrypts with the official SDK of each API, for the stories about sites. The SDKs keep their default timeouts and retries.

A USER is a file from "meridian user create". A HOST is the name of a network namespace, from which the calls are sent.
"""
import argparse
import base64
import itertools
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
from alibabacloud_kms20160120.client import Client
from alibabacloud_kms20160120.models import EncryptRequest
from alibabacloud_tea_openapi.models import Config
from botocore.exceptions import ClientError


def read_access_key(user):
    settings = dict(line.split("=", 1) for line in Path(user).read_text().splitlines() if line[:1].isupper())
    return settings["AWS_ACCESS_KEY_ID"], settings["AWS_SECRET_ACCESS_KEY"]


def connect_alibaba(endpoint, user):
    key_id, secret = read_access_key(user)
    client = Client(Config(endpoint=endpoint, access_key_id=key_id, access_key_secret=secret))
    return lambda key: client.encrypt(EncryptRequest(key_id=key, plaintext=base64.b64encode(b"hello").decode()))


def connect_aws(endpoint, user):
    key_id, secret = read_access_key(user)
    client = boto3.client(
        "kms",
        endpoint_url=f"https://{endpoint}",
        region_name="global-self",
        aws_access_key_id=key_id,
        aws_secret_access_key=secret,
    )
    return lambda key: client.encrypt(KeyId=key, Plaintext=b"hello")


APIS = {"alibaba": connect_alibaba, "aws": connect_aws}


def attempt(encrypt, key):
    """Returns "ok", or "failed" with the error's code and its text."""
    try:
        encrypt(key)
    except Exception as error:
        if isinstance(error, ClientError):
            code = error.response["Error"]["Code"]
        else:
            code = getattr(getattr(error, "inner_exception", error), "code", None) or type(error).__name__
        return f"failed {code} {str(error)!r}"
    return "ok"


def keep_encrypting(arguments):
    """Uses the tenants' keys in turn. Each call prints its API, its end and its duration in ms, and its outcome."""

    def loop(api, encrypt):
        for tenant in itertools.cycle(range(arguments.tenants)):
            started = time.monotonic()
            outcome = attempt(encrypt, f"alias/tenant-{tenant}")
            duration = round((time.monotonic() - started) * 1000)
            os.write(sys.stdout.fileno(), f"{api} {time.time_ns() // 10**6} {duration} {outcome}\n".encode())
            time.sleep(0.1)

    clients = [connect(arguments.endpoint, arguments.user) for connect in APIS.values()]
    with ThreadPoolExecutor() as pool:
        list(pool.map(loop, APIS, clients))


def try_twice(arguments):
    """Calls each node from its own host, and again once a line is read. Each round prints one line of outcomes."""
    callers = []
    for node in arguments.nodes:
        host, address = node.split("=")
        for api, connect in APIS.items():
            callers.append((host, api, connect(f"{address}:9410", arguments.user)))

    def call(caller):
        host, api, encrypt = caller
        with open(f"/run/netns/{host}") as namespace:
            os.setns(namespace, os.CLONE_NEWNET)  # This moves only the calling thread.
        return f"{host} {api} {' '.join(attempt(encrypt, arguments.key).split()[:2])}"

    with ThreadPoolExecutor(len(callers)) as pool:
        print(*pool.map(call, callers), sep=",", flush=True)
        sys.stdin.readline()
        print(*pool.map(call, callers), sep=",", flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("user", metavar="USER")
commands = parser.add_subparsers(required=True)
command = commands.add_parser("keep-encrypting", help=keep_encrypting.__doc__)
command.add_argument("endpoint")
command.add_argument("tenants", type=int)
command.set_defaults(run=keep_encrypting)
command = commands.add_parser("try-twice", help=try_twice.__doc__)
command.add_argument("key")
command.add_argument("nodes", nargs="+", metavar="HOST=ADDRESS")
command.set_defaults(run=try_twice)
parsed = parser.parse_args()
parsed.run(parsed)
