// A team gets a user for one key and one context through RAM's API, with @alicloud/pop-core, in each of two regions. It meets
// a refusal, has it explained, and exchanges its access key under load.
'use strict';

const assert = require('node:assert/strict');
const { randomBytes } = require('node:crypto');
const { readFileSync } = require('node:fs');
const test = require('node:test');

const { RPCClient } = require('@alicloud/pop-core');

const { base64, twoRegions } = require('./regions.js');

const KMS = '2016-01-20';
const RAM = '2015-05-01';
const STS = '2015-04-01';
const OWN = '2026-11-01';
const NODES = [0, 1, 2];

// Makes calls with an access key: at the node that is named, or else at the one after the last.
function caller(region, { AccessKeyId, AccessKeySecret }) {
  const opts = { method: 'POST', timeout: 15000, ca: readFileSync(region.ca_file) };
  let calls = 0;
  const clients = {};
  return (apiVersion, action, params = {}, node = calls++ % NODES.length) => {
    const endpoint = region.endpoints[node];
    clients[endpoint + apiVersion] ??= new RPCClient({ endpoint, apiVersion, accessKeyId: AccessKeyId, accessKeySecret: AccessKeySecret, opts });
    return clients[endpoint + apiVersion].request(action, params);
  };
}

// Wants an error of the service, and returns its members.
async function refused(call, status, code) {
  const error = await call.then(() => assert.fail(`done, want ${code}`), (thrown) => thrown);
  assert.equal(error.code, code, `${error}`);
  assert.equal(error.entry.response.statusCode, status, `${error}`);
  return error.data;
}

async function stranger(call, status, code) {
  for (const node of NODES) {
    await refused(call(STS, 'GetCallerIdentity', {}, node), status, code);
  }
}

// Makes a change while each node gets one call after the other, none of which may fail.
async function underLoad(call, change) {
  let changed = false;
  const load = NODES.map(async (node) => {
    while (!changed) {
      await call(node);
    }
    await call(node);
  });
  const [result] = await Promise.all([change().finally(() => { changed = true; }), ...load]);
  return result;
}

async function team(region, other) {
  const root = caller(region, { AccessKeyId: region.access_key_id, AccessKeySecret: region.access_key_secret });
  const UserName = `node-${randomBytes(8).toString('hex')}`;
  const alias = `alias/${UserName}`;
  const { KeyMetadata: key } = await root(KMS, 'CreateKey');
  await root(KMS, 'CreateAlias', { AliasName: alias, KeyId: key.KeyId });
  const { User: user } = await root(RAM, 'CreateUser', { UserName });
  const statement = {
    Effect: 'Allow', Action: ['kms:Encrypt', 'kms:Decrypt'], Resource: key.Arn, Condition: { StringEquals: { 'kms:EncryptionContext:app': 'payments' } },
  };
  await root(RAM, 'CreatePolicy', { PolicyName: UserName, PolicyDocument: JSON.stringify({ Version: '1', Statement: [statement] }) });
  await root(RAM, 'AttachPolicyToUser', { UserName, PolicyType: 'Custom', PolicyName: UserName });
  const { AccessKey: first } = await root(RAM, 'CreateAccessKey', { UserName });

  let app = caller(region, first);
  const who = await app(STS, 'GetCallerIdentity');
  assert.deepEqual([who.IdentityType, who.UserId, who.Arn], ['RAMUser', user.UserId, `acs:ram::${region.account}:user/${UserName}`]);
  await stranger(caller(other, first), 404, 'InvalidAccessKeyId.NotFound');
  const encrypt = { KeyId: alias, Plaintext: base64('text'), EncryptionContext: '{"app":"payments"}' };
  const { CiphertextBlob } = await app(KMS, 'Encrypt', encrypt);

  const refusal = await refused(app(KMS, 'Encrypt', { ...encrypt, EncryptionContext: '{"app":"reports"}' }), 403, 'Forbidden.NoPermission');
  assert.ok(refusal.Message.includes(alias), refusal.Message);
  const question = { Request: refusal.RequestId };
  for (const node of NODES) {
    const { AccessKeyId, Permission: why } = await root(OWN, 'ExplainRefusal', question, node);
    assert.deepEqual([AccessKeyId, why.Decision, why.Resource, why.PolicyName], [first.AccessKeyId, 'NotAllowed', key.Arn, UserName]);
    assert.deepEqual(JSON.parse(why.Statement), statement);
    assert.deepEqual(why.Mismatches.Mismatch, ['StringEquals kms:EncryptionContext:app']);
  }
  await refused(app(OWN, 'ExplainRefusal', question), 403, 'Forbidden.NoPermission');
  await refused(app(RAM, 'CreateAccessKey'), 403, 'NoPermission');

  const open = async (node) => {
    const { Plaintext } = await app(KMS, 'Decrypt', { CiphertextBlob, EncryptionContext: encrypt.EncryptionContext }, node);
    assert.equal(Plaintext, encrypt.Plaintext);
  };
  const old = { UserName, UserAccessKeyId: first.AccessKeyId };
  const second = await underLoad(open, async () => {
    const { AccessKey } = await root(RAM, 'CreateAccessKey', { UserName });
    app = caller(region, AccessKey);
    return AccessKey;
  });
  const { AccessKeyLastUsed } = await root(RAM, 'GetAccessKeyLastUsed', old);
  assert.ok(Date.parse(AccessKeyLastUsed.LastUsedDate) >= Date.parse(first.CreateDate), AccessKeyLastUsed.LastUsedDate);
  await underLoad(open, async () => {
    await root(RAM, 'UpdateAccessKey', { ...old, Status: 'Inactive' });
    await stranger(caller(region, first), 403, 'Forbidden.AccessKey');
    await root(RAM, 'DeleteAccessKey', old);
    await stranger(caller(region, first), 404, 'InvalidAccessKeyId.NotFound');
  });
  const { AccessKeys } = await root(RAM, 'ListAccessKeys', { UserName });
  assert.deepEqual(AccessKeys.AccessKey.map((k) => [k.AccessKeyId, k.Status]), [[second.AccessKeyId, 'Active']]);
}

test('a team in the first region', () => team(...twoRegions()));
test('a team in the second region', () => team(...twoRegions().reverse()));
