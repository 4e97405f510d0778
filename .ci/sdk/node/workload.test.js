// A workload gets its sessions from @alicloud/credentials. KMS_WORKLOAD is the directory that .ci/sdk/workload has written.
'use strict';

const assert = require('node:assert/strict');
const { copyFileSync, readFileSync } = require('node:fs');
const { test } = require('node:test');
const { setTimeout } = require('node:timers/promises');

const credentials = require('@alicloud/credentials');
const kms = require('@alicloud/kms20160120');
const { RPCClient } = require('@alicloud/pop-core');
const { Config } = require('@alicloud/rpc-client');

const BRIEF_SESSION_MS = 2000;

const directory = process.env.KMS_WORKLOAD;
assert.ok(directory, 'set KMS_WORKLOAD to the directory that .ci/sdk/workload writes');
for (const [, name, value] of readFileSync(`${directory}/env`, 'utf8').matchAll(/^(\w+)=(.*)$/gm)) {
  process.env[name] = value;
}
process.env.ALIBABA_CLOUD_ECS_METADATA_DISABLED = 'true';
const endpoint = process.env.ALIBABA_CLOUD_ENDPOINT;
assert.match(endpoint, /^127\.0\.0\.1:/, 'without an endpoint, the library would call its vendor');

// pop-core takes the fields of one session.
async function encryptWithPopCore(credential) {
  const { accessKeyId, accessKeySecret, securityToken } = await credential.getCredential();
  const client = new RPCClient({
    endpoint: `https://${endpoint}`, apiVersion: '2016-01-20', accessKeyId, accessKeySecret, securityToken,
  });
  await client.request('Encrypt', { KeyId: 'alias/demo', Plaintext: 'aGk=' }, { method: 'POST', timeout: 15000 });
}

// Returns a credential that has made a call. On a busy machine, a brief session can expire before that call arrives.
async function usedCredential() {
  for (const limit = Date.now() + 60_000; ;) {
    const credential = new credentials.default(new credentials.Config({ type: 'oidc_role_arn', stsEndpoint: endpoint }));
    try {
      await encryptWithPopCore(credential);
      return credential;
    } catch (err) {
      if (err.code !== 'InvalidSecurityToken.Expired' || Date.now() > limit) throw err;
    }
  }
}

test('a workload renews its session', async () => {
  copyFileSync(`${directory}/brief.token`, `${directory}/token`);
  const credential = await usedCredential();
  copyFileSync(`${directory}/lasting.token`, `${directory}/token`);
  await setTimeout(BRIEF_SESSION_MS); // The region uses this machine's clock.

  const typed = new kms.default(new Config({
    protocol: 'https', endpoint, credential, readTimeout: 15000, connectTimeout: 15000,
  }));
  await typed.encrypt(new kms.EncryptRequest({ keyId: 'alias/demo', plaintext: 'aGk=' }));
  await encryptWithPopCore(credential);
});
