// A headless Chromium, and the checks that every page must pass.
'use strict';

const assert = require('node:assert/strict');
const { execFileSync } = require('node:child_process');
const path = require('node:path');
const axe = require('axe-core');
const { chromium } = require('playwright-core');
const { PATIENCE_MILLISECONDS } = require('./world');

const WIDE = { width: 1280, height: 800 };
const NARROW = { width: 360, height: 740 };

// The environment variable that names a directory for screenshots. Without it, none are taken.
const SCREENSHOTS = 'CONSOLE_SCREENSHOTS';

function launch() {
  const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
  return chromium.launch({ executablePath, args: ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'] });
}

// Tab is a browser tab that has opened a console's one-time URL.
class Tab {
  problems = []; // script errors, violations of the content security policy, and requests to other hosts

  static async open(browser, world, url) {
    const tab = new Tab();
    tab.world = world;
    const context = await browser.newContext({ viewport: WIDE, permissions: ['clipboard-read', 'clipboard-write'] });
    context.setDefaultTimeout(PATIENCE_MILLISECONDS);
    tab.page = await context.newPage();
    tab.page.on('pageerror', (error) => tab.problems.push(error.message));
    tab.page.on('console', (message) => {
      if (message.text().includes('Content Security Policy')) {
        tab.problems.push(message.text());
      }
    });
    tab.page.on('request', (request) => {
      if (new URL(request.url()).host !== new URL(url).host) {
        tab.problems.push(`a request to ${request.url()}`);
      }
    });
    await tab.page.goto(url);
    tab.home = tab.page.url();
    await tab.awaitRegions();
    return tab;
  }

  async goto(relativeURL) {
    await this.page.goto(this.home + relativeURL);
    await this.awaitRegions();
  }

  // awaitRegions waits until the overview has a report of each region. On a busy machine, that may take a refresh.
  async awaitRegions() {
    await this.page.getByText('No response yet').first().waitFor({ state: 'detached' });
  }

  // follow clicks the first link with this name, and waits for its page.
  async follow(name) {
    const link = this.page.getByRole('link', { name, exact: typeof name === 'string' }).first();
    await Promise.all([this.page.waitForEvent('load'), link.click()]);
  }

  // search fills in the search form by its labels, and submits it.
  async search(fields) {
    for (const [label, value] of Object.entries(fields)) {
      const field = this.page.getByRole('search').getByLabel(new RegExp(`^${label}`));
      const isChoice = await field.evaluate((element) => element.tagName === 'SELECT');
      await (isChoice ? field.selectOption({ label: value }) : field.fill(value));
    }
    await Promise.all([this.page.waitForEvent('load'), this.page.getByRole('search').getByRole('button').click()]);
  }

  async text() {
    return (await this.page.locator('main').innerText()).replace(/\s+/g, ' ');
  }

  // shows checks that the visible text has each string or pattern.
  async shows(...expectations) {
    const text = await this.text();
    for (const expected of expectations) {
      const found = typeof expected === 'string' ? text.includes(expected) : expected.test(text);
      assert.ok(found, `${this.page.url()} lacks ${expected}:\n${text}`);
    }
  }

  // command returns the line that a menu offers under a label.
  command(label) {
    const entry = this.page.locator('.command').filter({ has: this.page.getByText(label, { exact: true }) });
    return entry.first().locator('code').textContent();
  }

  // inspect checks the page for secrets and injected markup, and then its accessibility and width in two settings.
  async inspect(name) {
    const html = await this.page.content();
    for (const secret of this.world.secrets) {
      assert.ok(!html.includes(secret), `${name} contains a secret`);
    }
    assert.doesNotMatch(html, /\p{Bidi_Control}/u, `${name} contains a direction control`);
    assert.equal(await this.page.locator('main script, main img').count(), 0, `${name} contains injected markup`);
    await this.page.evaluate(axe.source);
    await this.setRefresh(false); // The overview must not change while axe-core reads it.
    await this.inspectAs(`${name}-narrow`, 'dark', NARROW);
    await this.inspectAs(name, 'light', WIDE);
    await this.setRefresh(true);
    assert.deepEqual(this.problems, [], name);
  }

  // setRefresh sets the overview's checkbox, without moving the focus. Other pages have none.
  async setRefresh(checked) {
    await this.page.locator('#refresh').evaluateAll((boxes, value) => {
      boxes.forEach((box) => (box.checked = value));
    }, checked);
  }

  // photograph saves a screenshot, if a directory for screenshots is set.
  async photograph(name, options) {
    if (process.env[SCREENSHOTS]) {
      await this.page.screenshot({ path: path.join(process.env[SCREENSHOTS], `${name}.png`), ...options });
    }
  }

  async inspectAs(name, colorScheme, viewport) {
    await this.page.emulateMedia({ colorScheme });
    await this.page.setViewportSize(viewport);
    await this.photograph(name, { fullPage: true });
    const { violations } = await this.page.evaluate(() => axe.run({ resultTypes: ['violations'] }));
    const findings = violations.map((v) => `${v.impact}: ${v.help}: ${v.nodes[0].html} ${v.nodes[0].failureSummary}`);
    assert.deepEqual(findings, [], `axe-core on ${name}`);
    const width = await this.page.evaluate(() => document.documentElement.scrollWidth);
    assert.ok(width <= viewport.width, `${name} is ${width} pixels wide, and so scrolls sideways`);
  }
}

module.exports = { Tab, launch };
