// Walks the pages of meridian console. The tests share two regions and run in order: the last ones kill nodes.
'use strict';

const assert = require('node:assert/strict');
const fs = require('node:fs');
const http = require('node:http');
const path = require('node:path');
const { after, before, test } = require('node:test');
const { Tab, launch } = require('./browser');
const { MARKUP, SHELL_TEXT, World, eventually, stop } = require('./world');

const world = new World();
let browser;
let root; // a tab of root's console, with its URL and process
let viewer;

async function openConsole(flags, user, where = world) {
  const { url, child } = await where.startConsole(flags, user);
  return Object.assign(await Tab.open(browser, where, url), { url, child });
}

before(async () => {
  await world.start();
  world.populate();
  browser = await launch();
  root = await openConsole();
  viewer = await openConsole(['--region', 'cn-local-1'], 'auditor');
});

after(async () => {
  await browser?.close();
  await world.close();
});

// statusOf sends a GET request with exactly these headers.
function statusOf(url, headers = {}) {
  return new Promise((resolve, reject) => {
    http.get(url, { headers }, (response) => resolve(response.resume().statusCode)).on('error', reject);
  });
}

test('a request without the cookie, with another Host or with the used URL gets 403', async () => {
  const [{ name, value }] = await root.page.context().cookies();
  const cookie = `${name}=${value}`;
  assert.equal(await statusOf(root.home, { cookie }), 200);
  assert.equal(await statusOf(root.home), 403);
  assert.equal(await statusOf(root.home, { cookie, host: 'rebound.example' }), 403);
  assert.equal(await statusOf(root.url), 403);
  assert.equal(await statusOf(viewer.home, { cookie }), 403);
});

test('the used URL opens again in the same browser, and in no other', async () => {
  const again = await root.page.context().newPage();
  await again.goto(root.url, { waitUntil: 'commit' });
  await again.waitForURL(root.home);
  await again.close();
  const other = await viewer.page.context().newPage();
  await other.goto(root.url);
  await other.getByText('This URL has already been used').waitFor();
  await other.evaluate(() => localStorage.setItem('home', '/of-an-earlier-console/'));
  await other.reload();
  await other.getByText('This URL has already been used').waitFor();
  await other.close();
});

test('the overview shows both regions and their link', async () => {
  await eventually('both regions are healthy and have a backup', async () => {
    await root.goto('');
    const text = await root.text();
    const isHealthy = /cn-local-1 Healthy.*1 more node may fail.*cn-local-2 Healthy/.test(text);
    return isHealthy && text.match(/The newest was verified/g)?.length === 2;
  });
  await root.shows(/cn-local-2-n\d leader/, 'root shared', 'cn-local-2 may hold replicas');
  assert.equal(await root.page.locator('.wide .link.replicas').count(), 1);
  await root.inspect('overview');
});

test('keys are found by alias, description, tag and state', async () => {
  await root.follow('Keys');
  await root.shows(/alias\/customer-files.*cn-local-1 primary cn-local-2 \d+ (s|min) ago/, /alias\/releases.*never/);
  await root.inspect('keys');
  await root.search({ 'Alias or key id': 'BILL' });
  await root.shows('1 found', 'alias/legacy-billing');
  await root.page.goBack();
  await root.shows('alias/releases');
  assert.equal(await root.page.getByLabel('Alias or key id').inputValue(), '');
  await root.search({ 'Alias or key id': '', Description: 'uploaded DOC' });
  await root.shows('1 found', 'alias/customer-files');
  await root.search({ Description: '', 'Tag name': 'team', 'Tag value': 'payments', State: 'PendingImport' });
  await root.shows('1 found', 'alias/partner-bank');
  await root.follow('team=payments');
  await root.shows('3 found');
  await root.follow('cn-local-2');
  assert.equal(await root.page.getByLabel('Tag value').inputValue(), 'payments');
  await root.follow('Clear');
  await root.shows(/alias\/payments.*never in this region/);
});

test('the key list and the search forms are readable at every width', async () => {
  world.run('key tag alias/releases environment=production cost-center=payments-europe');
  const { page } = root;
  const original = page.viewportSize();
  for (const width of [375, 600, 740, 768, 900, 993, 1024, 1201, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    await root.goto('keys');
    await root.photograph(`keys-${width}`, { fullPage: true });
    const faults = await page.evaluate(() => {
      const select = (selector, isFaulty) => [...document.querySelectorAll(selector)].filter(isFaulty);
      const brokenTags = select('.chip', (chip) => chip.offsetHeight > 30);
      const cutOff = select('html, .scroll', (box) => box.scrollWidth > box.clientWidth);
      return [...brokenTags, ...cutOff].map((element) => element.outerHTML.slice(0, 120));
    });
    assert.deepEqual(faults, [], `the key list at ${width} pixels`);
    assert.equal(await page.locator('thead').isVisible(), width > 992, `the table's head at ${width} pixels`);
    await root.goto('audit');
    await root.photograph(`audit-${width}`);
    const clipped = await page.locator('input[placeholder]').evaluateAll((inputs) => {
      inputs.forEach((input) => (input.value = input.placeholder));
      return inputs.filter((input) => input.scrollWidth > input.clientWidth).map((input) => input.value);
    });
    assert.deepEqual(clipped, [], `the placeholders at ${width} pixels`);
  }
  await page.setViewportSize(original);
});

test('a key shows its versions, replicas, users and uses', async () => {
  await root.goto('keys');
  await root.follow(/alias\/payments/);
  await root.shows('checkout 820', 'payouts 260', /2 primary.* ago 1 .* ago/, 'cn-local-2 replica Enabled 2');
  await root.shows('refunds kms:Decrypt if kms:EncryptionContext:app', 'every 90d');
  assert.doesNotMatch(await root.text(), /uploads/);
  assert.ok((await root.page.locator('.chart rect').count()) >= 2);
  await root.inspect('key');
  await root.follow('cn-local-2'); // the region switch
  await root.shows('alias/payments', 'cn-local-1 primary Enabled 2');
  assert.equal(new URL(root.page.url()).searchParams.get('region'), 'cn-local-2');
  await root.goto('keys?alias=payments');
  await root.follow(/alias\/payments/);
  assert.equal(await root.page.locator('h1').textContent(), 'alias/payments'); // its first alias is alias/cards
  await root.goto('key?id=alias/partner-bank');
  await root.shows('Pending import', 'The key has no material', 'only in this region');
});

test('users show their access keys, and policies their findings', async () => {
  await root.follow('Users');
  await root.shows(
    new RegExp(`${world.users.checkout.ALIBABA_CLOUD_ACCESS_KEY_ID} under a day old · last used: \\d+ (s|min) ago`),
    new RegExp(`${world.users.refunds.ALIBABA_CLOUD_ACCESS_KEY_ID} under a day old · last used: never`),
    /reporting.*1 finding.*kms:Decrpyt/,
  );
  await root.inspect('users');
  await root.follow('refunds');
  await root.shows('"kms:EncryptionContext:app"', world.users.refunds.ALIBABA_CLOUD_ACCESS_KEY_ID);
  await root.inspect('user');
  world.run(`ak disable ${world.users.refunds.ALIBABA_CLOUD_ACCESS_KEY_ID} --yes --reason leaked`);
  assert.throws(() => world.run('encrypt alias/payments hello', { user: 'refunds' }), /not active/);
  await root.follow('Audit records');
  await root.shows('Denied Why?');
});

test('the search for a deleted access key leads to its calls', async () => {
  world.createUser('former');
  const id = world.users.former.ALIBABA_CLOUD_ACCESS_KEY_ID;
  world.run(`ak disable ${id} --yes --reason leaked`);
  world.run(`ak delete ${id} --yes --reason leaked`);
  world.run('key list', { user: 'former' }); // In a dev region, it tries the access key, and then signs as root.
  await root.goto(`audit?user=${id}`);
  await root.shows('recorded without a user or an access key');
  await root.follow('Show such calls');
  await root.shows('127.0.0.1 GetCallerIdentity – InvalidAccessKeyId.NotFound');
});

test('a denied call links to its explanation', async () => {
  await root.follow('Audit');
  await root.search({ Key: 'payments' });
  await root.shows(/uploads 127.0.0.1 Encrypt alias\/payments Denied.*checkout 127.0.0.1 BatchEncrypt alias\/payments OK/);
  await root.inspect('audit');
  await root.search({ User: 'uploads', Action: 'Encrypt', Since: '2026-01-01 08:00' });
  await root.follow('Why?');
  await root.shows(world.deniedRequest, 'statement 1 of policy uploads: it applies to other resources');
  await root.inspect('request');
  await root.follow('Audit');
  await root.search({ Request: world.deniedRequest, Since: '1s' });
  await root.shows('uploads 127.0.0.1 Encrypt alias/payments Denied');
  assert.equal(await root.page.locator('tbody tr').count(), 1);
  await root.goto(`audit?key=${world.json('key describe alias/payments').key_id.slice(0, 8)}…`);
  await root.shows('checkout 127.0.0.1 BatchEncrypt alias/payments OK');
  world.run('encrypt alias/payments hello --dry-run');
  await root.goto('audit?key=payments&action=Encrypt');
  await root.shows('OK dry run');
  await root.search({ Outcome: 'Denied or failed' });
  assert.doesNotMatch(await root.text(), /OK dry run/);
  await root.shows('(dry runs that passed)');
  await root.goto('audit?since=2h&until=1h');
  await root.shows('No call matches');
});

test('the pages of the audit log have the calls that the command finds, once each and newest first', async () => {
  for (const endpoint of world.regions[0].endpoints) {
    // Each item gets a record of its own, because fewer than ten contexts of a batch are not merged.
    const rows = Array.from({ length: 9 }, (_, i) => JSON.stringify({ plaintext: 'YQ==', context: { i: `${i}` } }));
    for (let batch = 0; batch < 8; batch++) {
      world.run(`encrypt alias/demo --batch --endpoint ${endpoint}`, { input: rows.join('\n') });
    }
  }
  const records = world.run('audit search --action BatchEncrypt --since 1h --output jsonl').trim().split('\n');
  const expected = records.map((text) => JSON.parse(text)).map(({ request, time }) => `${request} ${time}`);
  assert.ok(expected.length > 200, `${expected.length} records`);
  await root.goto('audit?action=BatchEncrypt');
  const shown = [];
  for (;;) {
    for (const href of await root.page.locator('tbody th a').evaluateAll((links) => links.map((a) => a.href))) {
      const query = new URL(href).searchParams;
      shown.push(`${query.get('id')} ${query.get('time')}`);
    }
    if (!(await root.page.getByRole('link', { name: 'Older calls' }).count())) {
      break;
    }
    await root.follow('Older calls');
  }
  const timeOf = (row) => row.split(' ')[1];
  assert.deepEqual(shown.map(timeOf), expected.map(timeOf).sort().reverse());
  assert.deepEqual(shown.sort(), expected.sort());
});

test('a command is copied with the keyboard alone, and does what its label says', async () => {
  const { page } = root;
  const tabTo = async (label) => {
    const isFocused = () => page.evaluate((text) => document.activeElement.ariaLabel === text, label);
    for (let presses = 0; !(await isFocused()); presses++) {
      assert.ok(presses < 30, `the Tab key does not reach "${label}"`);
      await page.keyboard.press('Tab');
    }
  };
  await root.goto('key?region=cn-local-2&id=alias/customer-files');
  await tabTo('Commands for alias/customer-files');
  await page.keyboard.press('Enter');
  await root.inspect('commands');
  await tabTo('Copy: Disable in this region');
  await page.keyboard.press('Enter');
  await page.getByText('Copied').waitFor();
  for (let presses = 0; presses < 20; presses++) {
    await page.keyboard.press('Tab');
    assert.equal(await page.locator(':popover-open :focus').count(), 1, 'the Tab key leaves the box');
  }
  await page.keyboard.press('Escape');
  assert.equal(await page.locator(':popover-open').count(), 0);
  world.paste(`${await page.evaluate(() => navigator.clipboard.readText())} --yes --reason test`);
  assert.equal(world.json('key describe alias/customer-files --region cn-local-2').state, 'Disabled');
  assert.equal(world.json('key describe alias/customer-files').state, 'Enabled');
  await page.reload();
  world.paste(await root.command('Enable in this region'));
  await page.reload();
  world.paste(`${await root.command('Disable in all its regions')} --yes --reason test`);
  assert.equal(world.json('key describe alias/customer-files').state, 'Disabled');
  await page.reload();
  assert.equal(await page.getByText('Enable in this region').count(), 0);
  world.paste(await root.command('Enable in all its regions'));
  assert.equal(world.json('key describe alias/customer-files --region cn-local-2').state, 'Enabled');
});

test('every command that a page offers has valid flags and arguments', async () => {
  const forms = new Map(); // one line for each subcommand and set of flags
  const keys = ['key?id=alias/payments', 'key?id=alias/payments&region=cn-local-2', 'key?id=alias/partner-bank'];
  for (const url of ['', 'keys', 'users', ...keys]) {
    await root.goto(url);
    for (const line of await root.page.locator('.command code').allTextContents()) {
      const bare = line.replace(/^\(.*; /, '').replace(/ > \S+$/, '').replace('NUMBER', '1');
      forms.set(bare.match(/^meridian \S+ \S+( (add|remove|get|put))?| --\S+/g).join(), bare);
    }
  }
  assert.ok(forms.size > 40, `${forms.size} forms`);
  for (const line of forms.values()) {
    // With the flag, the command sends its lookups and stops at its first write. It may still fail for a placeholder.
    assert.doesNotMatch(world.paste(`${line} --explain-api 2>&1 </dev/null || true`), /--help|Usage:/, line);
  }
});

test('markup stays text, and shell syntax stays one word', async () => {
  world.addHostileText();
  const lists = ['keys', 'users', 'audit?key=hostile&action=DisableKey'];
  for (const url of [...lists, 'user?name=-dash', 'key?id=alias/hostile']) {
    await root.goto(url);
    await root.shows(MARKUP);
    await root.inspect(`markup-${url.split('?')[0]}`);
  }
  world.paste(await root.command('Remove a b \\c'));
  world.run(`key describe alias/${'w'.repeat(200)}`);
  await root.goto('audit?key=hostile&own=1');
  const longAlias = root.page.getByRole('link', { name: `alias/${'w'.repeat(200)}` }).first();
  const { width, height } = await longAlias.boundingBox();
  assert.ok(width < 250 && height < 30, `a long alias takes ${width} by ${height} pixels`);
  await root.photograph('audit-long-alias');
  assert.equal(world.json('key tag alias/hostile').tags.length, 1); // the long one
  await root.goto(`keys?alias=${encodeURIComponent(`">${MARKUP}`)}`);
  assert.equal(await root.page.getByLabel('Alias or key id').inputValue(), `">${MARKUP}`);

  await root.goto('key?id=alias/shell');
  await root.shows('\\u202e reversed');
  const line = await root.command('Change the description');
  world.run('key update alias/shell --description other');
  world.paste(line);
  assert.equal(world.json('key describe alias/shell').description, SHELL_TEXT);
  assert.ok(!fs.existsSync(path.join(world.dir, 'injected')));
  await root.goto('users');
  const createAccessKey = await root.command('Create an access key'); // of the user -dash, who is listed first
  world.paste(createAccessKey);
  assert.throws(() => world.paste(createAccessKey), /may hold the only copy of a secret/);
  assert.equal(JSON.parse(world.run('ak list --output json -- -dash')).access_keys.length, 2);
  assert.equal(fs.statSync(path.join(world.dir, '-dash.next.env')).mode & 0o777, 0o600);
});

test('the viewer policy allows every page, and the audit log has its calls', async () => {
  const details = ['key?id=alias/payments', 'user?name=checkout'];
  for (const url of ['', 'keys', 'users', ...details, 'audit?outcome=refused&user=uploads']) {
    await viewer.goto(url);
    assert.doesNotMatch(await viewer.text(), /Missing permission|you lack|could not check|request failed/i, url);
  }
  await viewer.follow('Why?');
  await viewer.shows('it applies to other resources');
  await viewer.goto('');
  await viewer.shows('viewed as auditor', 'Not in this console');
  assert.match(world.run('audit search --user auditor --action SearchKeys --since 1h'), /auditor.*SearchKeys/);
});

test('a user with few permissions is told in place what is missing', async () => {
  const intern = await openConsole(['--region', 'cn-local-1'], 'intern');
  await intern.shows(/Missing permission.*meridian:DescribeStatus/, 'meridian:DescribeKeyring', 'cn-local-1-n3');
  await intern.inspect('intern-overview');
  await intern.follow('Keys');
  await intern.shows('Signs release artifacts', 'You lack kms:DescribeKey on this key.');
  assert.doesNotMatch(await intern.text(), /Card numbers|team=/);
  await intern.inspect('intern-keys');
  await intern.goto('key?id=alias/releases');
  await intern.shows('EC_P256', /Missing permission.*kms:ListResourceTags/);
  await intern.inspect('intern-key');
  for (const [url, permission] of [
    ['key?id=alias/payments', 'kms:DescribeKey'],
    ['audit', 'meridian:SearchAuditTrail'],
    ['users', 'ram:ListUsers'],
  ]) {
    await intern.goto(url);
    await intern.shows('Missing permission', permission);
  }
  await intern.inspect('intern-users');
});

// The user is local, so the partner rejects its access key.
test('without access to the partner, a ready pair and a lost partner look different', async (t) => {
  const pair = new World();
  t.after(() => pair.close());
  const readyFile = path.join(pair.dir, 'ready.json');
  const dev = pair.spawn(['dev', '--regions', '2', '--nodes', '1', '--pair', '--ready-file', readyFile]);
  dev.stdout.resume();
  await eventually('the pair has started', () => fs.existsSync(readyFile) || dev.exitCode !== null);
  const partner = JSON.parse(fs.readFileSync(readyFile, 'utf8')).regions[1];
  pair.createUser('local', '--local', '--policy', 'MeridianViewerAccess');
  const both = await openConsole([], 'local', pair);
  const one = await openConsole(['--region', 'cn-local-1'], 'local', pair);
  const awaitState = (tab, state) =>
    eventually(`the partner is shown as ${state}`, async () => {
      await tab.goto('');
      return (await tab.text()).includes(`cn-local-2 ${state} according to cn-local-1`);
    });

  for (const tab of [both, one]) {
    await awaitState(tab, 'Ready');
    await tab.shows('This state comes from the pair status of cn-local-1');
    assert.equal(await tab.page.locator('#live .bad, #live .link.troubled').count(), 0, await tab.text());
  }
  await both.inspect('pair-ready');
  assert.equal(await both.page.locator('#live').getAttribute('data-refresh-seconds'), '10');

  process.kill(partner.nodes[0].pid, 'SIGKILL');
  pair.run('region takeover --lost cn-local-2 --yes --reason test');
  await awaitState(one, 'Declared lost');
  await one.shows('pair is not ready');
  await one.inspect('pair-lost');
  await Promise.all([both.page.close(), one.page.close()]);
});

test('selected text and an open box do not hide a changed state', async () => {
  const { page } = viewer;
  const isBusy = () => document.querySelector(':popover-open') !== null || !getSelection().isCollapsed;
  const interruptions = {
    'selected text': () => page.locator('td.muted.nowrap').first().dblclick({ position: { x: 8, y: 18 } }),
    'an open box': () => page.getByRole('button', { name: 'Commands for backups' }).click(),
  };
  for (const [i, [name, interrupt]] of Object.entries(interruptions).entries()) {
    await viewer.goto('');
    await interrupt();
    assert.ok(await page.evaluate(isBusy), name);
    world.run(`seal keygen holder${i}.key`);
    world.run(`seal add holder${i} holder${i}.key --holder ${world.rootKey('cn-local-1')}`);
    await page.getByRole('rowheader', { name: `holder${i}` }).waitFor({ timeout: 15_000 });
  }
});

test('the overview notices a killed node by itself, and every page still works', async () => {
  const leader = world.json('status').regions[0].leader;
  await root.page.clock.install();
  await root.goto('');
  await root.page.getByRole('button', { name: 'Commands for backups' }).last().focus();
  await root.page.evaluate(() => getSelection().selectAllChildren(document.querySelector('td.muted.nowrap')));
  process.kill(world.regions[0].nodes.find((node) => node.id === leader).pid, 'SIGKILL');
  await eventually('the overview shows the new leader', async () => {
    await root.page.clock.fastForward(10_000);
    return /Degraded.*writes ok, no more nodes may fail/.test(await root.text());
  });
  await root.shows(`${leader} is not responding`);
  assert.equal(await root.page.evaluate(() => document.activeElement.ariaLabel), 'Commands for backups');
  await root.page.reload(); // The next refresh is then ten seconds away.
  await root.inspect('node-down');
  await root.page.locator('p code.line').evaluateAll((paths, dir) => {
    paths.forEach((element) => (element.textContent = element.textContent.replace(`${dir}/`, '')));
  }, world.dir); // The README's picture leaves out the temporary directory.
  await root.photograph('readme', { clip: { x: 0, y: 0, width: 1280, height: 735 } });
  await root.follow('Runbook: node-down');
  await root.shows('A node is down or keeps restarting');
  assert.doesNotMatch(await root.text(), /A node is sealed/);
  await root.inspect('runbook');
  world.useKey('checkout', 'payments', 1); // The earlier calls may all be on the killed node.
  for (const url of ['keys', 'key?id=alias/payments', 'users', 'audit?key=payments']) {
    await viewer.goto(url);
    await viewer.shows(new RegExp(`(no response from|uses on) ${leader}`, 'i'), /payments|checkout/);
  }
  await viewer.inspect('node-down-audit');
});

test('a region that hangs does not hide the other', async () => {
  await root.goto('');
  await root.page.getByRole('button', { name: 'Commands for backups' }).last().focus();
  const signalRegion = (signal) => world.regions[1].nodes.forEach((node) => process.kill(node.pid, signal));
  signalRegion('SIGSTOP');
  try {
    await eventually('the page shows the other region', async () => {
      await root.page.clock.fastForward(10_000);
      return /cn-local-1 Degraded.*cn-local-2 No response yet/.test(await root.text());
    });
    await root.inspect('region-awaited');
    if (process.env.tier === 'full') {
      await eventually('the page shows the result of the calls', async () => {
        return /cn-local-2 Unavailable.*slow to respond. This report arrived at/.test(await root.text());
      });
      await root.inspect('region-hangs');
    }
  } finally {
    signalRegion('SIGCONT');
  }
  await eventually('the region is back, and its button has the focus again', async () => {
    await root.page.clock.fastForward(10_000);
    return (await root.page.evaluate(() => document.activeElement.ariaLabel)) === 'Commands for backups';
  });
});

test('a lost region is explained in place, and the other region stays visible', async () => {
  for (const node of world.regions[1].nodes) {
    process.kill(node.pid, 'SIGKILL');
  }
  await eventually('the region is shown as lost', async () => {
    await root.goto('');
    return /cn-local-1 Degraded.*cn-local-2 Unavailable.*No endpoint could be queried/.test(await root.text());
  });
  await root.shows('Runbook: region-refuses');
  await root.inspect('region-lost');
  await root.goto('key?id=alias/payments');
  await root.shows('cn-local-2 replica unknown', 'checkout');
  await root.inspect('region-lost-key');
  await root.goto('keys?region=cn-local-2');
  await root.shows('The region is unreachable');
  await root.inspect('region-lost-keys');
  const late = await openConsole();
  await late.shows('cn-local-2 Unavailable');
});

test('the overview marks its refreshes, and says so when the session has ended', async () => {
  await root.goto('');
  const isRefresh = (request) => request.headers()['meridian-refresh'] !== undefined;
  await root.page.route(root.home, (route) =>
    isRefresh(route.request()) ? route.fulfill({ status: 403, body: 'The session has ended.' }) : route.continue(),
  );
  await eventually('the page shows the reason', async () => {
    await root.page.clock.fastForward(10_000);
    return (await root.text()).includes('This page is out of date. The session has ended.');
  });
  await root.page.unroute(root.home);
});

test('the overview says so when the console has stopped', async () => {
  await root.goto('');
  assert.equal(await stop(root.child), 0);
  await eventually('the page is marked as out of date', async () => {
    await root.page.clock.fastForward(10_000);
    return (await root.text()).includes('This page is out of date');
  });
});
