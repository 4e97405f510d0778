#!/usr/bin/env python3
import contextlib, fcntl, json, os, shutil, sys

os.chdir(os.environ["ROWS"])
directory = os.open(".", os.O_RDONLY)

@contextlib.contextmanager
def locked():
    fcntl.flock(directory, fcntl.LOCK_EX)
    yield
    fcntl.flock(directory, fcntl.LOCK_UN)

def load(name):
    with contextlib.suppress(FileNotFoundError), open(name, "rb") as file:
        return json.load(file)

def replace(old, new):
    name = f"{new['id']}.json"
    stored = load(name)
    if stored is None:
        return "deleted"
    if old is not None and stored != old:
        return "changed\t" + json.dumps(stored)
    with open(name + ".new", "w") as file:
        shutil.copymode(name, file.name)
        print(json.dumps(new), file=file, flush=True)
        os.fsync(file)
    os.replace(file.name, name)
    os.fsync(directory)
    return "written"

if sys.argv[1] == "read":
    with locked():
        names = sorted(name for name in os.listdir() if name.endswith(".json"))
    for name in names:
        with locked():
            row = load(name)
        if row is not None:
            print(json.dumps(row))
    sys.exit()

for line in sys.stdin.buffer:
    if not line.endswith(b"\n"):
        break
    row = json.loads(line)
    old, new = (row["old"], row["new"]) if sys.argv[1] == "swap" else (None, row)
    with locked():
        response = replace(old, new)
    if sys.argv[1] == "write" and response == "written":
        print(new["id"], flush=True)
    else:
        print(new["id"], response, sep="\t", flush=True)
