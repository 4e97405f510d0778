// Walks docs/guides/sign-in.md. The tests share a provider and a pair of regions, and run in order.
'use strict';

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const fs = require('node:fs');
const os = require('node:os');
const path = require('node:path');
const { after, before, test } = require('node:test');
const { Tab, launch } = require('./browser');
const { Host, Workstation } = require('./machines');
const { Provider, signIn } = require('./provider');
const { eventually } = require('./world');

const REGIONS = ['east', 'west'];
const EXIT_DENIED = 4;
const LOGIN_FILE = '.cache/meridian/login.json';

const dir = fs.mkdtempSync(path.join(os.tmpdir(), 'sign-in-'));
const machines = [];

function addMachine(Kind, name) {
  machines.push(new Kind(path.join(dir, name)));
  return machines.at(-1);
}

function newAccount(name, groups) {
  return { sub: `id-of-${name}`, email: `${name}@example.com`, groups };
}

// addPerson returns a new workstation, on which an account signs in.
function addPerson(name, account) {
  return Object.assign(addMachine(Workstation, name), { account });
}

const east = addMachine(Host, 'east');
const west = addMachine(Host, 'west');
const ada = addPerson('ada', newAccount('ada', ['staff', 'kms-admins']));
const grace = addPerson('grace', newAccount('grace', ['kms-admins']));
const oscar = addPerson('oscar', newAccount('oscar', ['staff']));
const provider = new Provider([ada.account, grace.account, oscar.account]);
let browser;

function guideBlock(name) {
  const options = { cwd: path.join(__dirname, '../../..'), encoding: 'utf8' };
  return execFileSync('bash', ['.ci/docs/blocks', 'docs/guides/sign-in.md', name], options);
}

// setUp runs the guide's set-up with the flags for a private CA, and hands out the settings.
async function setUp(host, people) {
  host.env.ISSUER = provider.issuer;
  const script = guideBlock('set-up')
    .replace('issuer add', `$& --jwks-ca '${provider.caFile}'`)
    .replace('login-settings', `$& --issuer-ca '${provider.caFile}'`);
  await host.run(script);
  people.forEach((person) => host.copyTo(person, 'acme.json'));
}

// logIn runs a script with meridian login, signs in on the page that it opens, and returns the ended command.
async function logIn(person, script, exitCode = 0) {
  const command = person.start(script);
  await signIn(browser, person.account, await person.takeOpenedURL(command));
  return command.exits(exitCode);
}

async function assertDenied(person, script, message) {
  const { stderr } = await person.start(script).exits(EXIT_DENIED);
  assert.match(stderr, message);
}

// explainDeniedLogin tries a login, which must be denied, and returns the explanation that root gets on a host.
async function explainDeniedLogin(person, region, host) {
  const { stderr } = await logIn(person, `meridian login acme.json --region ${region}`, EXIT_DENIED);
  const [explain] = stderr.match(/meridian explain [\w-]+/) ?? assert.fail(`the error names no request: ${stderr}`);
  return host.run(explain);
}

function assertHasNoToken(text, source) {
  assert.ok(provider.tokens.length > 0, 'the provider has issued no token');
  for (const token of provider.tokens) {
    // This is the signature of an ID token, and the whole of an access token.
    assert.ok(!text.includes(token.split('.').at(-1)), `${source} contains a token of the provider`);
  }
}

function assertLoginIsPrivate(person) {
  assert.equal((fs.statSync(person.path(LOGIN_FILE)).mode & 0o777).toString(8), '600');
  assertHasNoToken(person.read(LOGIN_FILE), LOGIN_FILE);
}

function assertSentChallenge(route) {
  const params = provider.lastParams(route);
  assert.equal(params.code_challenge_method, 'S256');
  assert.match(params.code_challenge, /^[\w-]{43}$/);
}

before(async () => {
  await provider.start(dir);
  browser = await launch();
  await east.startNode('meridian init --region east');
  await west.startNode('meridian init --region west');
  await west.run('meridian region describe --with-access-key >west.region');
  west.copyTo(east, 'west.region');
  await east.run('meridian region pair west.region');
  await east.run('meridian key create --alias alias/orders');
  await setUp(east, [ada, grace, oscar]);
});

async function cleanUp() {
  await Promise.all(machines.map((machine) => machine.close()));
  await browser?.close();
  provider.close();
  fs.rmSync(dir, { recursive: true, force: true });
}

after(cleanUp);

// Ctrl-C does not reach the commands, because each has its own process group.
for (const signal of ['SIGINT', 'SIGTERM']) {
  process.on(signal, async () => {
    await cleanUp();
    process.exit(1);
  });
}

test('a workstation has no credentials before a login', async () => {
  await ada.fail('meridian whoami');
});

test('a member of the group logs in with a browser', async () => {
  const { stdout } = await logIn(ada, guideBlock('log-in'));
  assert.match(stdout, /^ada@example.com \(subject id-of-ada\) is logged in to east as user kms-admins/);
  assertSentChallenge('authorization');
  assertLoginIsPrivate(ada);
});

test('a member of the group logs in with a device code', async () => {
  const command = grace.start('meridian login acme.json --device');
  const [, url, code] = await command.until('it prints a code', () => {
    return command.stderr.match(/open (\S+) and enter the code (\S+)\n/);
  });
  await signIn(browser, grace.account, url, code);
  await command.exits(0);
  assert.match(await grace.run('meridian whoami'), /grace@example.com/);
  assert.equal(grace.read('opened-url'), '');
  assertSentChallenge('device_authorization');
  assertLoginIsPrivate(grace);
});

test('the session works in both regions', async () => {
  for (const [region, partner] of [REGIONS, REGIONS.toReversed()]) {
    const caller = await ada.run(`meridian whoami --region ${region}`);
    for (const expected of [region, 'kms-admins', ada.account.email, ada.account.sub]) {
      assert.ok(caller.includes(expected), `whoami lacks ${expected}:\n${caller}`);
    }
    await ada.run(`meridian encrypt alias/orders hello --region ${region} --out ${region}.enc`);
    assert.match(await ada.run(`meridian decrypt --region ${partner} --in ${region}.enc`), /^hello$/m);
  }
});

test('the console uses the session', async () => {
  const command = ada.start('exec meridian console --no-open');
  const [url] = await command.until('it prints a URL', () => command.stdout.match(/^http\S+(?=\n)/));
  const tab = await Tab.open(browser, null, url);
  await tab.goto('keys');
  await tab.shows('alias/orders');
  assert.match(await tab.page.locator('body').innerText(), /viewed as .*kms-admins/);
  await tab.page.context().close();
  await command.kill();
});

test('only the grants let a session onboard an application and force a rotation', async () => {
  const onboard = 'meridian user create shop --key alias/orders --allow encrypt >shop.env';
  const rotate = 'meridian key rotate alias/orders --force';
  assert.match(await ada.fail(onboard), /shop was not created.*the grant administer/);
  await assertDenied(ada, rotate, /operate/);
  await east.run(guideBlock('grants'));
  await ada.run(onboard);
  await ada.run(rotate);

  const shop = addMachine(Workstation, 'shop');
  ada.copyTo(shop, 'shop.env');
  const caller = await shop.run(`set -a; . ./shop.env
    meridian encrypt alias/orders hello --out shop.enc
    meridian whoami`);
  assert.match(caller, /\bshop\b/);
});

test('the audit log of each region names the person', async () => {
  const search = 'meridian audit search --session ada@example.com --outcome OK --output jsonl';
  for (const host of [east, west]) {
    await eventually(`the audit log in ${host.home} has her calls`, async () => {
      const records = await host.run(search);
      return records.includes('"Encrypt"') && records.includes('"Decrypt"');
    });
    for (const record of (await host.run(search)).trim().split('\n')) {
      assert.match(record, /"id-of-ada"/);
    }
  }
});

test('meridian credentials gives the session to other programs', async () => {
  const otherHome = addMachine(Workstation, 'other-home').home;
  const caller = await ada.run(`eval "$(meridian credentials)"
    export HOME='${otherHome}'
    meridian encrypt alias/orders hello --out other.enc
    meridian whoami`);
  assert.match(caller, /ada@example.com/);
  assert.match(caller, /the environment/);

  const { Version, Expiration, ...secrets } = JSON.parse(await ada.run('meridian credentials --aws'));
  assert.equal(Version, 1);
  assert.deepEqual(Object.keys(secrets), ['AccessKeyId', 'SecretAccessKey', 'SessionToken']);
  assert.ok(Object.values(secrets).every(Boolean), 'a field of the credentials is empty');
  assert.equal(Math.round((Date.parse(Expiration) - Date.now()) / 3_600_000), 8, `hours until ${Expiration}`);
});

test('a person outside the group is denied in both regions, and root sees the trust that was tried', async () => {
  for (const [region, host] of Object.entries({ east, west })) {
    assert.match(await explainDeniedLogin(oscar, region, host), /^tried .*groups=kms-admins.* of issuer company/m);
  }
  assert.equal(oscar.read(LOGIN_FILE), '');
});

test('a lock-out lists the access key that the person created, and keeps her out of both regions', async () => {
  const [, accessKey] = ada.read('shop.env').match(/^ALIBABA_CLOUD_ACCESS_KEY_ID=['"]?(\w+)/m);
  const report = await east.run(guideBlock('lock-out'));
  assert.match(report, new RegExp(`^! ada@example.com.* created access key ${accessKey} .*of user shop`, 'm'));
  for (const [region, host] of Object.entries({ east, west })) {
    const encrypt = `meridian encrypt alias/orders hello --region ${region}`;
    await assertDenied(ada, encrypt, /Log in again with meridian login/);
    assert.match(await explainDeniedLogin(ada, region, host), /locked out/);
    await grace.run(encrypt);
  }
});

// This region has no partner, which would bring the lock-out back even if the revocation list did not.
test('a restore of an earlier backup with the revocation list keeps a lock-out', async () => {
  const lost = addMachine(Host, 'north-lost');
  const restored = addMachine(Host, 'north-restored');
  const lockedOut = addPerson('north-ada', ada.account);
  const member = addPerson('north-grace', grace.account);
  await lost.startNode(`meridian init --region north --set backups.to='${lost.path('backups')}'`);
  await setUp(lost, [lockedOut]);
  await logIn(lockedOut, guideBlock('log-in'));
  await lost.run(`meridian issuer lock-out company returned --yes --reason left
    meridian user grant add kms-admins operate
    meridian backup save north.backup
    meridian issuer unlock company returned --yes --reason returned
    meridian user grant remove kms-admins operate`);
  await lost.run(guideBlock('lock-out'));
  const list = 'backups/north.destroyed';
  await eventually('the revocation list has the lock-out', () => lost.read(list).includes(ada.account.email));
  await lost.node.kill();

  ['north.backup', list, 'meridian/root.key'].forEach((name) => lost.copyTo(restored, name));
  await restored.startNode('meridian backup restore north.backup --destroyed north.destroyed --root-key root.key');
  const report = `${restored.node}`;
  assert.match(report, /remain withdrawn:\n +operate of user kms-admins\n/);
  assert.match(report, /remain locked out:\n( +(ada@example.com|id-of-ada) of issuer company\n){2}/);
  assert.match(report, /are locked out again .*:\n +returned of issuer company\n/);
  assert.equal(await restored.run('meridian issuer lock-outs company --quiet'),
    'ada@example.com\nid-of-ada\nreturned\n');
  await restored.run(`meridian user login-settings kms-admins --client-id meridian-cli \
    --issuer-ca '${provider.caFile}' >acme.json`);
  [lockedOut, member].forEach((person) => restored.copyTo(person, 'acme.json'));
  await logIn(member, guideBlock('log-in'));
  assert.match(await explainDeniedLogin(lockedOut, 'north', restored), /locked out/);
});

test('when the first region is lost, a person logs in at its partner and takes over without root', async () => {
  await east.node.kill();
  const { stdout } = await logIn(grace, 'meridian logout; meridian login');
  assert.match(stdout, /is logged in to west as user kms-admins/);
  const report = await grace.run('meridian region takeover --lost east --yes --reason "data center fire"');
  assert.match(report, /^west has taken over from east$/m);
  await grace.run('meridian key create --alias alias/later; meridian encrypt alias/later hello');
});

test('rejoining and removing an issuer stay with root', async () => {
  east.start('exec meridian server');
  await eventually('east has returned', async () => {
    return (await east.start('meridian region describe --with-access-key >east.region').exitCode()) === 0;
  });
  east.copyTo(grace, 'east.region');
  const rejoin = 'meridian region rejoin east.region --yes --reason returned';
  await assertDenied(grace, rejoin, /region west: .*root access key/);
  await assertDenied(grace, 'meridian issuer remove company --yes --reason unused', /reserved for root/);
});

test('meridian logout removes the session', async () => {
  const { SecretAccessKey, SessionToken } = JSON.parse(await grace.run('meridian credentials --aws'));
  assert.ok(grace.read(LOGIN_FILE).includes(SessionToken), `${LOGIN_FILE} lacks the session before the logout`);
  assert.match(await grace.run('meridian logout'), /^you are logged out of east@/);
  for (const secret of [SecretAccessKey, SessionToken]) {
    assert.ok(!grace.read(LOGIN_FILE).includes(secret), `${LOGIN_FILE} still has the session`);
  }
  await assertDenied(grace, 'meridian credentials', /you are not logged in/);
  await grace.fail('meridian whoami');
});

test('no token of the provider is in any output, log or file', async () => {
  await west.run('meridian audit search --output jsonl');
  for (const machine of machines) {
    await machine.close();
    machine.commands.forEach((command) => assertHasNoToken(`${command}`, `the output of ${command.script}`));
  }
  const files = fs.readdirSync(dir, { recursive: true }).filter((name) => fs.statSync(path.join(dir, name)).isFile());
  assert.ok(files.some((name) => /^east\/.*\/audit\//.test(name)), `no audit log is among ${files}`);
  files.forEach((name) => assertHasNoToken(fs.readFileSync(path.join(dir, name), 'latin1'), name));
});
