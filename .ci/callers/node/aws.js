// Makes the calls of main.js with the recipe for AWS's SDK.
function newCaller(retries) {
  if (!retries) {
    retryStrategy.refreshRetryTokenForRetry = (token, { error }) => Promise.reject(error);
  }
  return {
    async encrypt(KeyId, Plaintext) {
      const response = await client.encrypt({ KeyId, Plaintext });
      return response.CiphertextBlob;
    },
    async decrypt(CiphertextBlob) {
      const response = await client.decrypt({ CiphertextBlob });
      return response.Plaintext;
    },
  };
}
