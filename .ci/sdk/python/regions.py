"""The regions and the inputs that .ci/checks/java-python.sh prepares."""
import os
from pathlib import Path

import boto3

CONTEXT = {"用途": "订单 支付+退款"}
PLAINTEXT = Path("plaintext").read_bytes()


class Region:
    def __init__(self, name):
        self.id = os.environ[f"{name}_REGION"]
        self.endpoint = os.environ[f"{name}_ENDPOINT"]
        self.access_key = os.environ[f"{name}_ID"]
        self.secret = os.environ[f"{name}_SECRET"]

    def aws_client(self, signing_region):
        return boto3.client("kms", region_name=signing_region, endpoint_url=f"https://{self.endpoint}", verify="ca.crt",
                            aws_access_key_id=self.access_key, aws_secret_access_key=self.secret)
