"""boto3 signs with each ML-DSA key. It leaves the public keys and the signatures of the file plaintext in signatures/."""
from hashlib import shake_256
from pathlib import Path
from sys import argv

from cryptography.hazmat.primitives.serialization import load_der_public_key

from regions import PLAINTEXT, Region

region = Region("SIGNER")
client = region.aws_client(region.id)
Path("signatures").mkdir()

for spec in argv[1:]:
    key = {"KeyId": f"alias/{spec}", "SigningAlgorithm": "ML_DSA_SHAKE_256"}
    der = client.get_public_key(KeyId=key["KeyId"])["PublicKey"]
    Path("signatures", f"{spec}.der").write_bytes(der)
    public = load_der_public_key(der)
    mu = shake_256(shake_256(public.public_bytes_raw()).digest(64) + bytes(2) + PLAINTEXT).digest(64)
    for message_type, message in {"RAW": PLAINTEXT, "EXTERNAL_MU": mu}.items():
        signature = client.sign(**key, MessageType=message_type, Message=message)["Signature"]
        assert client.verify(**key, Message=PLAINTEXT, Signature=signature)["SignatureValid"]
        public.verify(signature, PLAINTEXT)
        Path("signatures", f"{spec}.{message_type}").write_bytes(signature)
        print("boto3 signs", message_type, "with", spec)
