// Usage: write.mjs CIPHERTEXT DIR. Writes the bytes of a file to DIR, once in each way that Node.js programs store them.
import fs from "node:fs";
import path from "node:path";
import zlib from "node:zlib";

const [ciphertext, dir] = process.argv.slice(2);
const blob = fs.readFileSync(ciphertext);
const array = new Uint8Array(blob);
const document = JSON.stringify({ tenant: 7, key: blob });
const values = {
  buffer: document,
  "indented-buffer": JSON.stringify(blob, null, 2),
  uint8array: JSON.stringify(array),
  "uint8array-in-json": JSON.stringify({ payload: JSON.stringify(array) }),
  "uint8array-as-string": array.toString(),
  int8array: JSON.stringify(new Int8Array(array)),
  latin1: blob.toString("latin1"),
  "latin1-in-json": JSON.stringify(blob.toString("latin1")),
  "latin1-in-json-twice": JSON.stringify(JSON.stringify(blob.toString("latin1"))),
};
for (const compress of ["deflate", "gzip", "zstdCompress"]) {
  const packed = zlib[`${compress}Sync`](document);
  values[compress] = packed;
  values[`${compress}-after-version`] = Buffer.concat([Buffer.of(1), packed]);
  values[`${compress}-in-base64`] = packed.toString("base64url");
  values[`${compress}-in-buffer`] = JSON.stringify(packed);
}

for (const [name, value] of Object.entries(values)) {
  fs.writeFileSync(path.join(dir, `node-${name}`), value);
}
