"""Runs the manual's recipe for boto3."""
import aws_recipe as recipe
import caller

arguments = caller.parse_arguments()
kms = recipe.kms if arguments.mode == "retry" else recipe.kms_changes


def encrypt(key, plaintext):
    return recipe.call(kms.encrypt, KeyId=key, Plaintext=plaintext)["CiphertextBlob"]


def decrypt(blob):
    return recipe.call(kms.decrypt, CiphertextBlob=blob)["Plaintext"]


caller.run(arguments, encrypt, decrypt)
