// A region of a pair loses its quorum, and the other takes over. The tests run in order.
'use strict';

const assert = require('node:assert/strict');
const { after, before, test } = require('node:test');
const { Tab, launch } = require('./browser');
const { World, eventually } = require('./world');

const [SURVIVOR, LOST] = ['cn-local-1', 'cn-local-2'];
const TAKE_OVER = `Take over because ${LOST} is lost`;

const world = new World();
let browser;
let tab;

const card = (region) => tab.page.getByRole('region', { name: `Region ${region}` });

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
  world.createUser('app');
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
  assert.doesNotMatch(await card(LOST).textContent(), /Take over because|Bring back/);
});

test('a refresh keeps the box with the takeover command open, and its selection', async () => {
  await card(SURVIVOR).getByRole('button', { name: 'Commands for the pair' }).click();
  await tab.page.locator(':popover-open code').first().selectText();
  for (let refreshes = 0; refreshes < 3; refreshes++) {
    await refresh();
    assert.match(await tab.page.evaluate(() => getSelection().toString()), /region takeover --lost cn-local-2/);
  }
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
