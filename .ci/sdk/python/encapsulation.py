"""Through boto3, each ML-KEM spec agrees with OpenSSL 3.5 and Java. It needs the variables of meridian dev env --aws."""
import os
import subprocess
from pathlib import Path

import boto3

kms = boto3.client("kms", endpoint_url=os.environ["AWS_ENDPOINT_URL_KMS"])
JAVA = ["java", Path(__file__).parent.parent / "java" / "Encapsulate.java"]
OPENSSL = "openssl pkeyutl -encap -pubin -inkey public.der -secret secret -out ciphertext".split()


def encapsulate(command, public_key):
    Path("public.der").write_bytes(public_key)
    subprocess.run(command, check=True)
    return Path("secret").read_bytes(), Path("ciphertext").read_bytes()


def decapsulate(key, ciphertext):
    return kms.decapsulate(KeyId=key, EncapsulationAlgorithm="ML_KEM", SharedSecretCiphertextBlob=ciphertext)["SharedSecret"]


for spec in "ML_KEM_768", "ML_KEM_1024":
    key = kms.create_key(KeySpec=spec, KeyUsage="ENCAPSULATE_DECAPSULATE")["KeyMetadata"]["KeyId"]
    sent = kms.encapsulate(KeyId=key, EncapsulationAlgorithm="ML_KEM")
    assert decapsulate(key, sent["SharedSecretCiphertextBlob"]) == sent["SharedSecret"], f"{spec}: wrong secret"
    for command in OPENSSL, JAVA:
        secret, ciphertext = encapsulate(command, kms.get_public_key(KeyId=key)["PublicKey"])
        assert decapsulate(key, ciphertext) == secret, f"{spec}: the secret differs from that of {command[0]}"
        print(f"{spec}: encapsulated by {command[0]}, decapsulated here")

    pair = kms.generate_data_key_pair(KeyId="alias/demo", KeyPairSpec=spec)
    secret, _ = encapsulate(JAVA, pair["PublicKey"])
    Path("private.der").write_bytes(pair["PrivateKeyPlaintext"])
    subprocess.run("openssl pkeyutl -decap -inkey private.der -in ciphertext -secret recovered".split(), check=True)
    assert Path("recovered").read_bytes() == secret, f"{spec}: the halves of a data key pair do not match"
    print(f"{spec}: a data key pair works in java and openssl")
