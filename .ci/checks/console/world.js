// Two dev regions with realistic data, and consoles that look at them.
'use strict';

const { execFileSync, spawn } = require('node:child_process');
const { once } = require('node:events');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const readline = require('node:readline');
const { setTimeout: pause } = require('node:timers/promises');

// The timeout of each wait. It is so long that only a failing test reaches it.
const PATIENCE_MILLISECONDS = 120_000;

// Text that breaks a page or a command that does not escape it.
const MARKUP = `</td><script>window.injected=1</script><img src=x onerror="window.injected=1"> &amp; {{.}}`;
const SHELL_TEXT = `it's $(touch injected) \`touch injected\` "x" \\ ! * \u202e reversed`;
const PLAINTEXT = 'four-one-one-one-card-number';

async function eventually(description, condition) {
  const deadline = Date.now() + PATIENCE_MILLISECONDS;
  while (!(await condition())) {
    if (Date.now() > deadline) {
      throw new Error(`timed out waiting until ${description}`);
    }
    await pause(100);
  }
}

async function stop(child) {
  if (child.exitCode === null && child.signalCode === null) {
    child.kill('SIGTERM');
    await once(child, 'exit');
  }
  return child.exitCode;
}

class World {
  dir = fs.mkdtempSync(path.join(os.tmpdir(), 'console-'));
  env = { PATH: process.env.PATH, HOME: this.dir, XDG_RUNTIME_DIR: this.dir, MERIDIAN_DIR: this.dir };
  children = [];
  secrets = [PLAINTEXT, Buffer.from(PLAINTEXT).toString('base64')];
  users = {}; // the environment of each user

  async start(flags = ['--regions', '2', '--nodes', '3']) {
    const readyFile = path.join(this.dir, 'ready.json');
    const backups = `backups.to=${path.join(this.dir, 'backups')}`;
    fs.mkdirSync(path.join(this.dir, 'backups'));
    const dev = this.spawn(['dev', ...flags, '--ready-file', readyFile, '--set', backups]);
    dev.stdout.resume();
    await eventually('the regions are ready', () => fs.existsSync(readyFile) || dev.exitCode !== null);
    this.regions = JSON.parse(fs.readFileSync(readyFile, 'utf8')).regions;
    this.secrets.push(...this.regions.map((region) => region.access_key_secret));
  }

  // rootKey returns the file of a region's root key.
  rootKey(id) {
    return path.join(this.regions.find((region) => region.id === id).nodes[0].data, '../../root.key');
  }

  async close() {
    for (const child of this.children.reverse()) {
      await stop(child);
    }
    fs.rmSync(this.dir, { recursive: true });
  }

  spawn(args, env = {}) {
    const child = spawn('meridian', args, { env: { ...this.env, ...env }, stdio: ['ignore', 'pipe', 'inherit'] });
    this.children.push(child);
    return child;
  }

  // run runs meridian and returns its output. A string is split at spaces, and an array is taken as it is.
  run(words, { user, input } = {}) {
    const args = typeof words === 'string' ? words.split(' ') : words;
    const env = { ...this.env, ...this.users[user] };
    return execFileSync('meridian', args, { env, input, cwd: this.dir, encoding: 'utf8', stdio: 'pipe' });
  }

  json(words) {
    return JSON.parse(this.run(`${words} --output json`));
  }

  // paste runs a line as a user's shell would.
  paste(line) {
    return execFileSync('bash', ['-c', line], { env: this.env, cwd: this.dir, encoding: 'utf8', stdio: 'pipe' });
  }

  // startConsole returns the one-time URL and the process of a new console.
  async startConsole(flags = [], user) {
    const child = this.spawn(['console', '--no-open', ...flags], this.users[user]);
    for await (const url of readline.createInterface({ input: child.stdout })) {
      return { url, child };
    }
    throw new Error('meridian console ended without a URL');
  }

  createUser(name, ...flags) {
    const lines = this.run(['user', 'create', ...flags, '--', name]);
    const value = (variable) => lines.match(new RegExp(`^${variable}=['"]?([^'"\\n]+)`, 'm'))[1];
    this.users[name] = {
      ALIBABA_CLOUD_ACCESS_KEY_ID: value('ALIBABA_CLOUD_ACCESS_KEY_ID'),
      ALIBABA_CLOUD_ACCESS_KEY_SECRET: value('ALIBABA_CLOUD_ACCESS_KEY_SECRET'),
    };
    this.secrets.push(this.users[name].ALIBABA_CLOUD_ACCESS_KEY_SECRET);
  }

  createKey(alias, description, flags) {
    this.run(['key', 'create', '--alias', `alias/${alias}`, '--description', description, ...flags.split(' ')]);
  }

  // useKey encrypts a number of rows as a user.
  useKey(user, alias, count) {
    const row = JSON.stringify({ plaintext: Buffer.from(PLAINTEXT).toString('base64') });
    this.run(`encrypt alias/${alias} --batch`, { user, input: `${row}\n`.repeat(count) });
  }

  // populate makes the keys, users and calls of a small company.
  populate() {
    this.createKey('payments', 'Card numbers and payout accounts', '--tag team=payments --tag stage=prod --protect');
    this.createKey('customer-files', 'Data keys of uploaded documents', '--tag team=storage --tag stage=prod');
    this.createKey('releases', 'Signs release artifacts', '--spec EC_P256 --tag team=build');
    this.createKey('partner-bank', 'Material from the HSM of the bank', '--origin external --tag team=payments');
    this.createKey('legacy-billing', 'Replaced by alias/payments', '--tag team=payments');
    this.createKey('load-test', 'Left over from a load test', '--tag stage=test');
    this.run('key disable alias/legacy-billing --yes --reason retired');
    this.run('key delete alias/load-test --yes --reason unused');
    this.run('key rotate alias/payments --every 90d');
    this.run('key replica add alias/payments --to cn-local-2');
    this.run('key replica add alias/customer-files --to cn-local-2');
    this.run('alias create alias/cards alias/payments');

    const allow = (alias, words) => ['--key', `alias/${alias}`, '--allow', words];
    this.createUser('checkout', ...allow('payments', 'encrypt,decrypt,datakey'), '--comments', 'Web shop');
    this.createUser('refunds', ...allow('payments', 'decrypt'), '--context', 'app=refunds');
    this.createUser('payouts', ...allow('payments', 'encrypt,decrypt'), '--comments', 'Nightly job');
    this.createUser('uploads', ...allow('customer-files', 'encrypt,datakey'));
    this.createUser('auditor', '--policy', 'MeridianViewerAccess');
    this.createUser('intern', ...allow('releases', 'list,describe'));
    const typo = { Version: '1', Statement: [{ Effect: 'Allow', Action: 'kms:Decrpyt', Resource: '*' }] };
    this.run('policy put reporting', { input: JSON.stringify(typo) });

    this.useKey('checkout', 'payments', 120);
    this.run('key rotate alias/payments');
    this.useKey('checkout', 'payments', 700);
    this.useKey('payouts', 'payments', 260);
    this.useKey('uploads', 'customer-files', 40);
    try {
      this.run(`encrypt alias/payments ${PLAINTEXT}`, { user: 'uploads' });
    } catch (denial) {
      this.deniedRequest = denial.stderr.match(/meridian explain (\S+)/)[1];
    }
  }

  // addHostileText puts markup and shell syntax wherever a user can write text.
  addHostileText() {
    this.run(['key', 'create', '--alias', 'alias/hostile', '--description', MARKUP, '--tag', 'a b \\c=-d']);
    this.run(['key', 'protect', 'alias/hostile', '--description', MARKUP]);
    this.run(['key', 'disable', 'alias/hostile', '--yes', '--reason', MARKUP]);
    this.run(['key', 'create', '--alias', 'alias/shell', '--description', SHELL_TEXT]);
    this.createUser('-dash', '--comments', MARKUP, '--policy', 'AliyunKMSReadOnlyAccess');
    this.run(`alias create alias/${'w'.repeat(200)} alias/hostile`);
    this.run(`key tag alias/hostile ${'w'.repeat(128)}=${'w'.repeat(128)}`);
    this.createUser('w'.repeat(64), '--key', 'alias/hostile', '--allow', 'decrypt');
    const statement = { Effect: 'Allow', Action: 'kms:Encrypt', Resource: '*' };
    statement.Condition = { StringEquals: { 'kms:EncryptionContext:app': MARKUP } };
    this.run('policy put hostile', { input: JSON.stringify({ Version: '1', Statement: [statement] }) });
    this.run(['policy', 'attach', '--yes', '--reason', 'test', '--', 'hostile', '-dash']);
  }
}

module.exports = { MARKUP, PATIENCE_MILLISECONDS, SHELL_TEXT, World, eventually, stop };
