// A region of a pair loses its quorum, the other takes over, and the first returns. The tests run in order.
'use strict';

const assert = require('node:assert/strict');
const path = require('node:path');
const { after, before, test } = require('node:test');
const { Tab, launch } = require('./browser');
const { World, eventually } = require('./world');

const [SURVIVOR, LOST] = ['cn-local-1', 'cn-local-2'];
const TAKE_OVER = `Take over because ${LOST} is lost`;

const world = new World();
let browser;
let tab;

const card = (region) => tab.page.getByRole('region', { name: `Region ${region}` });

const selection = () => tab.page.evaluate(() => getSelection().toString());

// refresh shows the tab again, which refreshes the overview at once, and waits until the page has handled the response.
function refresh() {
  return tab.page.evaluate(() => {
    const original = replaceOverview;
    return new Promise((resolve) => {
      replaceOverview = (page) => {
        replaceOverview = original;
        resolve(original(page));
      };
      document.dispatchEvent(new Event('visibilitychange'));
    });
  });
}

before(async () => {
  await world.start(['--regions', '2', '--nodes', '3', '--pair']);
  world.run('key create --alias alias/before');
  world.run(`key create --alias alias/orphan --region ${LOST}`);
  world.createUser('app');
  world.createUser('orphan', '--region', LOST);
  browser = await launch();
  tab = await Tab.open(browser, world, (await world.startConsole()).url);
  await tab.page.clock.install();
});

after(async () => {
  await browser?.close();
  await world.close();
});

test('a key of a ready pair survives the loss of either region', async () => {
  await eventually('the page says so', async () => {
    await tab.goto('key?id=alias/before');
    return (await tab.text()).includes(`paired with ${LOST}: ready, either region can be lost`);
  });
});

test('only the region that has a quorum offers a takeover', async () => {
  await tab.goto('');
  await tab.page.clock.pauseAt(Date.now() + 60_000); // From now on, only the test refreshes the overview.
  world.regions[1].nodes.slice(1).forEach((node) => process.kill(node.pid, 'SIGKILL'));
  await eventually('the healthy region offers a takeover', async () => {
    await refresh();
    return (await card(SURVIVOR).getByText(TAKE_OVER).count()) === 1;
  });
  await eventually('the other region reports that it has no leader', async () => {
    await refresh();
    return (await card(LOST).innerText()).includes('not compared without a leader');
  });
  assert.doesNotMatch(await card(LOST).textContent(), /Take over because|Bring back|cluster remove/);
});

test('a selection pauses only its own part, which says so', async () => {
  const notice = card(SURVIVOR).locator('.notice', { hasText: 'has been unreachable for' });
  await notice.selectText();
  const selected = await selection();
  await tab.shows(`${LOST} lacks nothing`);
  world.run(`key create --region ${SURVIVOR}`);
  await eventually('the page shows the pending key', async () => {
    await refresh();
    return (await tab.text()).includes(`${LOST} lacks changes to 1 key`);
  });
  await eventually('the age in the notice is out of date', async () => {
    await refresh();
    return (await tab.text()).includes('except for the selected text');
  });
  assert.equal(await selection(), selected);
  assert.match(await notice.evaluate((part) => getComputedStyle(part, '::after').content), /Out of date/);
  await tab.photograph('paused');
  await tab.page.evaluate(() => getSelection().removeAllRanges());
  await refresh();
  assert.notEqual(await notice.innerText(), selected);
  assert.equal(await tab.page.locator('[data-paused]').count(), 0);
});

test('the box with the takeover command stays open and selected, while the page stays current', async () => {
  await card(SURVIVOR).getByRole('button', { name: 'Commands for the pair' }).click();
  await tab.page.locator(':popover-open code').first().selectText();
  world.run(`key create --region ${SURVIVOR}`);
  await eventually('the page shows the second pending key', async () => {
    await refresh();
    return (await tab.text()).includes(`${LOST} lacks changes to 2 keys`);
  });
  assert.equal(await tab.page.locator(':popover-open').count(), 1);
  assert.match(await selection(), /region takeover --lost cn-local-2/);
  assert.equal(await tab.page.locator('[data-paused]').count(), 0);
});

test('after the takeover, no page promises a second region', async () => {
  world.paste(`${await tab.command(TAKE_OVER)} --yes --reason test`);
  await refresh();
  await tab.shows(`${SURVIVOR} took over`);
  assert.doesNotMatch(await tab.page.locator(':popover-open').innerText(), /Take over because/);
  world.run(`key create --alias alias/after --region ${SURVIVOR}`);
  await tab.page.clock.resume();
  const loss = `${SURVIVOR} is lost now, ${LOST} may lack every change since the takeover`;
  assert.ok(world.paste(`meridian status --region ${SURVIVOR} || true`).includes(loss));
  for (const url of ['keys', 'user?name=app', 'key?id=alias/before', 'key?id=alias/after']) {
    await tab.goto(url);
    await tab.shows(`NOT READY, ${SURVIVOR} took over`, loss);
    assert.doesNotMatch(await tab.text(), /either region/, url);
  }
  await tab.inspect('takeover-key');
});

test('a region that has returned names the survivor as the home, and sends revocations there', async () => {
  for (const node of world.regions[1].nodes.slice(1)) {
    world.spawn(['server', '--config', path.join(node.data, `../../${node.id}.yaml`), '--set', 'log.level=error']);
  }
  const key = `key?id=alias/orphan&region=${LOST}`;
  await eventually('the region knows of the takeover', async () => {
    await tab.goto(key);
    return (await tab.text()).includes(`${SURVIVOR} has taken over`);
  });
  await tab.shows(`Paired, with its home in ${SURVIVOR}`, `${SURVIVOR} home`, `${LOST} paired`);
  await tab.inspect('returned-key');
  for (const [url, subcommand, home] of [
    [key, 'key disable', `its home in ${SURVIVOR}`],
    [`keys?alias=orphan&region=${LOST}`, 'key disable', `${SURVIVOR} home`],
    [`user?name=orphan&region=${LOST}`, 'ak disable', `its home in ${SURVIVOR}`],
    [`users?user=orphan&region=${LOST}`, 'user disable', `its home in ${SURVIVOR}`],
  ]) {
    await tab.goto(url);
    await tab.shows(home, `Revoke paired keys and users in ${SURVIVOR}`);
    const first = await tab.page.locator('.command code', { hasText: subcommand }).first().textContent();
    assert.match(first, new RegExp(`--region ${SURVIVOR}$`), url);
    world.paste(`${first} --yes --reason test || [ $? = 5 ]`); // It stays pending in the region that has returned.
  }
  assert.equal(world.json(`key describe alias/orphan --region ${SURVIVOR}`).state, 'Disabled');
  await tab.goto(`user?name=orphan&region=${SURVIVOR}`);
  await tab.shows('orphan disabled', `${world.users.orphan.ALIBABA_CLOUD_ACCESS_KEY_ID} disabled`);
});
