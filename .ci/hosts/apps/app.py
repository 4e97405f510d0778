# This file continues the boto3 recipe of docs/guides/python-java.md, which defines the client kms. The program encrypts
# and decrypts in a loop, and prints one line for each round trip: "ok MILLISECONDS" or "failed MILLISECONDS ERROR".
import argparse
import time

parser = argparse.ArgumentParser()
parser.add_argument("--pause", type=float, default=0.5, help="the seconds between two round trips")
pause = parser.parse_args().pause

first = kms.encrypt(KeyId="alias/payments", Plaintext=b"hello")


def round_trip():
    """Decrypts a new ciphertext and the first one. Every response must have the ARN that the first one had."""
    latest = kms.encrypt(KeyId="alias/payments", Plaintext=b"hello")
    responses = [
        kms.decrypt(CiphertextBlob=latest["CiphertextBlob"]),
        kms.decrypt(CiphertextBlob=first["CiphertextBlob"], KeyId=first["KeyId"]),
    ]
    for response in responses:
        assert response["Plaintext"] == b"hello", response
    for response in [latest, *responses]:
        assert response["KeyId"] == first["KeyId"], f"got the ARN {response['KeyId']}, want {first['KeyId']}"


while True:
    started = time.monotonic()
    try:
        round_trip()
        outcome, detail = "ok", ""
    except Exception as error:
        outcome, detail = "failed", repr(error)
    print(outcome, round((time.monotonic() - started) * 1000), detail, flush=True)
    time.sleep(pause)
