// Runs every command that the console offers, as copied, from both regions of a pair. The pair is cn-local-1 and
// cn-local-2, and cn-local-3 is linked with both.
'use strict';

const assert = require('node:assert/strict');
const { generateKeyPairSync, randomBytes } = require('node:crypto');
const fs = require('node:fs');
const path = require('node:path');
const { after, before, test } = require('node:test');
const { Tab, launch } = require('./browser');
const { World, eventually } = require('./world');

const [HOME, PARTNER, THIRD] = ['cn-local-1', 'cn-local-2', 'cn-local-3'];
const CONFIRM = '--yes --reason test';
const POLICY = JSON.stringify({ Version: '1', Statement: [{ Effect: 'Allow', Action: 'kms:Encrypt', Resource: '*' }] });

const world = new World();
let browser;
let tab;
let names = 0;

const newName = () => `name${++names}`;

function write(name, content) {
  fs.writeFileSync(path.join(world.dir, name), content, { mode: 0o600 });
  return name;
}

before(async () => {
  await world.start(['--regions', '3', '--pair']);
  const jwk = generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' });
  const input = JSON.stringify({ keys: [{ ...jwk, kid: '1' }] });
  world.run('issuer add ci --issuer https://ci.example --audience meridian --jwks -', { input });
  world.run('key create --alias alias/other');
  browser = await launch();
  tab = await Tab.open(browser, world, (await world.startConsole()).url);
});

after(async () => {
  await browser?.close();
  await world.close();
});

// offered returns the commands in a part of a page.
async function offered(url, part) {
  await tab.goto(url);
  return tab.page.locator(`${part} .command code`).allTextContents();
}

// paste runs a line as a user would: with its placeholders replaced, and with a confirmation if it asks for one.
function paste(line, placeholders = {}) {
  const values = { NAME: newName(), USER: newName(), TEXT: 'text', VALUE: 'value', NUMBER: '100', ...placeholders };
  const filled = line.replace('--issuer NAME', '--issuer ci').replace(/\b[A-Z]+\b/g, (word) => values[word] ?? word);
  try {
    world.paste(filled);
  } catch (error) {
    if (!error.stderr.includes('--yes')) {
      throw error;
    }
    world.paste(`${filled} ${CONFIRM}`);
  }
}

// runEach runs each command of a page on an object of its own. create makes the object, and returns its page's URL.
async function runEach(create, part, placeholders) {
  const failures = [];
  for (const region of [HOME, PARTNER]) {
    for (let i = 0, count = 1; i < count; i++) {
      const lines = await offered(`${create(region)}&region=${region}`, part);
      count = lines.length;
      assert.ok(count > 0, `${region} offers no command:\n${await tab.text()}`);
      try {
        paste(lines[i], placeholders?.(lines[i], region));
      } catch (error) {
        // A disable in the pair ends with code 5 while a replica serves. The first command must leave none.
        if (i === 0 || error.status !== 5 || !error.stderr.includes(`may still serve in ${THIRD}`)) {
          failures.push(`on the page of ${region}: ${error.message}`);
        }
      }
    }
  }
  assert.deepEqual(failures, []);
}

// The commands that would take the regions apart are dry runs, so that the other region's commands can follow.
test('the commands of the overview work', async () => {
  const failures = [];
  for (const [region, other] of [[HOME, PARTNER], [PARTNER, HOME]]) {
    await eventually('the pair is ready', async () => {
      await tab.goto('');
      return (await tab.page.getByText('Hand over to').count()) === 2;
    });
    const recoveryKey = `${region}.key`;
    world.run(`seal keygen ${recoveryKey}`);
    for (const line of await offered('', `[aria-label="Region ${region}"]`)) {
      const describe = (id) => `<(meridian region describe --with-access-key --region ${id})`;
      const files = { handover: describe(other), trust: describe(THIRD), save: newName() };
      const isDryRun = /region (handover|unpair|untrust)|seal remove/.test(line);
      const placeholders = { FILE: files[line.split(' ')[2]] ?? recoveryKey, HOLDER: world.rootKey(region) };
      try {
        paste(isDryRun ? `${line} --dry-run` : line, placeholders);
      } catch (error) {
        failures.push(error.message);
      }
    }
  }
  assert.deepEqual(failures, []);
});

// key returns a function that creates a key and runs some commands on it, in which KEY stands for the key.
function key(flags, ...steps) {
  return (region) => {
    const alias = `alias/${newName()}`;
    const where = flags.includes('--local') ? region : HOME;
    world.run(`key create --alias ${alias} --region ${where} ${flags}`.trim());
    steps.forEach((step) => world.run(step.replace('KEY', alias)));
    return `key?id=${alias}`;
  };
}

function keyPlaceholders(line) {
  if (line.includes('policy.json') && line.includes(' put ')) {
    world.paste(line.replace(' put ', ' get ').replace('--in', '--out'));
  }
  const other = line.includes('retarget') && world.json(`key create --region ${line.split(' ').at(-1)}`);
  return { KEY: other?.key_id, REGION: THIRD, FILE: write('material', randomBytes(32)) };
}

const STATE = '.title';
const disable = (flags) => `key disable KEY ${flags} ${CONFIRM}`;
const schedule = (flags) => `key delete KEY ${flags} ${CONFIRM}`;
const replicate = `key replica add KEY --to ${THIRD}`;

test('a key that is disabled in one region can still be disabled in all, with its first command', async () => {
  for (const [steps, regions] of [[[], [HOME, PARTNER]], [[replicate], [HOME, PARTNER, THIRD]]]) {
    const [first] = await offered(key('', ...steps, disable('--here'))(HOME), STATE);
    const id = first.split(' ')[3];
    await eventually('the overview advises the wider disable', async () => {
      await tab.goto('');
      return (await tab.text()).includes(`to stop it in both regions, run meridian key disable ${id}`);
    });
    paste(first);
    const states = regions.map((region) => world.json(`key describe ${id} --region ${region}`).state);
    assert.deepEqual(states, regions.map(() => 'Disabled'), first);
  }
});

for (const [name, create, part] of [
  ['a paired key', key('--tag a=b', 'key rotate KEY --every 90d'), 'main'],
  ['a local key', key('--local'), 'main'],
  ['a protected key', key('--protect'), STATE],
  ['a key without material', key('--origin external'), ':is(.title, [aria-labelledby=versions])'],
  ['an imported key', key('--origin external', 'key import KEY --in imported'), '[aria-labelledby=versions]'],
  ['a key with a third region', key('', replicate), ':is(.title, [aria-labelledby=replicas])'],
  ['a key that the home has disabled', key('', disable(`--region ${HOME}`)), STATE],
  ['a key that the partner has disabled', key('', disable(`--region ${PARTNER}`)), STATE],
  ['a key that is disabled in the home alone', key('', disable('--here')), STATE],
  ['a key that is disabled in the partner alone', key('', disable(`--here --region ${PARTNER}`)), STATE],
  ['a key that is pending deletion', key('', schedule('--everywhere')), STATE],
  ['a key that the partner alone deletes', key('', schedule(`--here --region ${PARTNER}`)), STATE],
  ['a key that is undeleted', key('', schedule('--everywhere'), 'key undelete KEY'), STATE],
  [
    'a key that is undeleted in the partner alone',
    key('', schedule('--everywhere'), `key undelete KEY --here --region ${PARTNER}`),
    STATE,
  ],
]) {
  test(`the commands of ${name} work`, async () => {
    write('imported', randomBytes(32));
    await runEach(create, part, keyPlaceholders);
  });
}

// user returns a function that creates a user and runs some commands, in which USER stands for the user, and ID for its
// access key.
function user(...steps) {
  return () => {
    const name = newName();
    world.run(`policy put ${name}`, { input: POLICY });
    world.createUser(name, '--policy', name);
    const id = world.users[name].ALIBABA_CLOUD_ACCESS_KEY_ID;
    steps.forEach((step) => world.run(step.replaceAll('USER', name).replace('ID', id)));
    return `user?name=${name}`;
  };
}

for (const [name, create] of [
  ['a paired user', user('user trust add USER --issuer ci --subject USER')],
  ['a disabled user', user(`ak disable ID ${CONFIRM}`, `user disable USER ${CONFIRM}`)],
]) {
  test(`the commands of ${name} work`, async () => {
    write('policy.json', POLICY);
    await runEach(create, 'main', () => ({ POLICY: 'MeridianViewerAccess', SUBJECT: newName() }));
  });
}

test('the commands of a paired policy work', async () => {
  const create = () => {
    const name = newName();
    world.run(`policy put ${name}`, { input: POLICY });
    return `users?policy=${name}`;
  };
  await runEach(create, '[aria-labelledby=policies] tr:first-child');
});

test('the commands of the lists work', async () => {
  await runEach(() => 'keys?', '.title');
  await runEach(() => 'users?', '.title', () => ({ NAME: 'other', POLICY: newName() }));
});

test('a rejected command leaves no file that blocks the right one', async () => {
  const url = user()();
  const line = (await offered(`${url}&region=${PARTNER}`, STATE)).find((text) => text.includes('ak create'));
  const file = path.join(world.dir, line.match(/--out (\S+)/)[1]);
  assert.throws(() => world.paste(line.replace(HOME, PARTNER)), /home/);
  assert.ok(!fs.existsSync(file));
  world.paste(line);
  assert.match(fs.readFileSync(file, 'utf8'), /ACCESS_KEY_SECRET=/);
});

test('the pages say "home", "paired" and "local"', async () => {
  await tab.goto(`key?id=alias/other&region=${PARTNER}`);
  await tab.shows(`Paired, with its home in ${HOME}`, `${HOME} home Enabled`, `${PARTNER} paired Enabled`);
  await tab.goto('keys?alias=other');
  await tab.shows(`paired ${HOME} home ${PARTNER}`);
  await tab.goto(key('--local')(HOME));
  await tab.shows('Local: stays in this region');
  await tab.goto(`${user()()}&region=${PARTNER}`);
  await tab.shows(`Paired, with its home in ${HOME}`, `The region is paired with ${HOME}: `);
  await tab.follow(HOME);
  await tab.shows('Paired, with its home', `The region is paired with ${PARTNER}: `, 'Audit records');
  await tab.goto(key('--local', replicate)(HOME));
  await tab.shows('Other regions have it only as a replica', `${THIRD} replica`);
  assert.doesNotMatch(await tab.text(), /lost with this region/);
  world.createUser('stays', '--local');
  await tab.goto('user?name=stays');
  await tab.shows('Local: stays in this region', 'lost with this region');
});
