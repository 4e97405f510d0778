// Creates and changes keys in a loop, with the default retries of AWS's SDK. The output is that of ../busy.
const { setTimeout: sleep } = require("node:timers/promises");
const { KMS } = require("@aws-sdk/client-kms");

async function main() {
  const kms = new KMS({ endpoint: "https://kms.example.internal:9410" });
  for (;;) {
    const started = Date.now();
    try {
      const { KeyId } = (await kms.createKey({})).KeyMetadata;
      await kms.updateKeyDescription({ KeyId, Description: KeyId });
      console.log("ok", Date.now() - started, KeyId);
    } catch (error) {
      console.log("failed", Date.now() - started, String(error));
    }
    await sleep(200);
  }
}

main();
