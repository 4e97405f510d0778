"""Encrypts once, then decrypts in a loop. Prints "ok" or "failed ERROR" for each call."""
import argparse
import sys
import time
import traceback


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("key")
    parser.add_argument("plaintext", type=str.encode)
    parser.add_argument("period_ms", type=int)
    parser.add_argument("mode", choices=["retry", "once"])
    return parser.parse_args()


def report(error):
    """Prints the whole traceback on one line, so that a plaintext in a chained exception would show."""
    print("failed", repr(error), *traceback.format_exc().split(), flush=True)


def run(arguments, encrypt, decrypt):
    try:
        blob = encrypt(arguments.key, arguments.plaintext)
    except Exception as error:
        report(error)
        sys.exit(1)
    print("ok", flush=True)
    while True:
        time.sleep(arguments.period_ms / 1000)
        try:
            plaintext = decrypt(blob)
        except Exception as error:
            report(error)
            continue
        print("ok" if plaintext == arguments.plaintext else "failed Decrypt returned another plaintext", flush=True)
