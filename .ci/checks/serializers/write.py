"""Usage: write.py CIPHERTEXT DIR. Writes the bytes of a file to DIR, once in each way that Python programs store them."""

import array
import base64
import gzip
import json
import pickle
import pprint
import sys
import zlib
from pathlib import Path

blob = Path(sys.argv[1]).read_bytes()
document = json.dumps({"tenant": 7, "key": base64.b64encode(blob).decode()}).encode()
values = {
    "repr": repr(blob),
    "repr-in-json": json.dumps({"key": repr(blob)}),
    "repr-of-latin1": repr(blob.decode("latin-1")),
    "latin1-in-json": json.dumps(blob.decode("latin-1")),
    "list": json.dumps(list(blob), indent=2),
    "pretty-list": pprint.pformat(list(blob), compact=True),
    "signed-list": repr(array.array("b", blob)),
    "dict": repr(dict(enumerate(blob))),
    "sorted-names": json.dumps({str(i): c for i, c in enumerate(blob)}, sort_keys=True),
    "gzip-in-json": json.dumps({"body": base64.b64encode(gzip.compress(document)).decode()}),
    "zlib-in-hex": zlib.compress(document).hex(),
    # As django.core.signing.dumps(compress=True) writes a session.
    "session": b"." + base64.urlsafe_b64encode(zlib.compress(document)).rstrip(b"=") + b":1vKq3Z:signature",
}
for level in 0, 1, 2, 6, 9:
    values[f"zlib-{level}"] = zlib.compress(blob, level)
for protocol in range(pickle.HIGHEST_PROTOCOL + 1):
    pickled = pickle.dumps({"key": blob}, protocol)
    values[f"pickle-{protocol}"] = pickled
    values[f"pickle-{protocol}-in-base64"] = base64.b64encode(pickled)
    values[f"pickle-{protocol}-compressed"] = base64.b64encode(zlib.compress(pickled))

for name, value in values.items():
    Path(sys.argv[2], f"python-{name}").write_bytes(value.encode() if isinstance(value, str) else value)
