// Makes the calls of main.js with the recipe for Alibaba Cloud's SDK.
function newCaller(retries) {
  const send = retries ? retry : (call) => call();
  return {
    async encrypt(keyId, plaintext) {
      const request = new kms.EncryptRequest({ keyId, plaintext: plaintext.toString('base64') });
      const response = await send(() => client.encrypt(request));
      return response.ciphertextBlob;
    },
    async decrypt(ciphertextBlob) {
      const response = await send(() => client.decrypt(new kms.DecryptRequest({ ciphertextBlob })));
      return Buffer.from(response.plaintext, 'base64');
    },
  };
}
