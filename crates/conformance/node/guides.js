// The documentation in a real browser: every page is reached by its links, and fits on a phone.
'use strict';

const { readFileSync } = require('node:fs');
const { execFileSync } = require('node:child_process');

const { chromium } = require('playwright-core');

const { args, assert, run } = require('./scenario');
const { patientPage } = require('./timeouts');

const home = `http://${args.host || '127.0.0.1'}:${args.management || 15672}/docs`;
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

const viewport = { width: 390, height: 800 };

/** The pages that a page links to. */
function linked(page) {
  return page.$$eval('a[href]', (links) => links.map((link) => link.href.split('#')[0]));
}

async function open_every_page() {
  const executablePath = execFileSync('which', ['chromium']).toString().trim();
  const browser = await chromium.launch({ executablePath, timeout: 0 });
  const page = await patientPage(browser, { viewport });
  await page.addInitScript(axe);
  const errors = [];
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (line) => line.type() === 'error' && errors.push(line.text()));
  const seen = new Set();
  const next = [`${home}/index.html`];
  while (next.length > 0) {
    const address = next.pop();
    if (seen.has(address) || !address.startsWith(home)) continue;
    seen.add(address);
    const response = await page.goto(address);
    assert.equal(response.status(), 200, address);
    const width = await page.evaluate(() => document.documentElement.scrollWidth);
    assert.ok(width <= viewport.width, `${address} is ${width} wide`);
    // Describing the elements that pass would be a quarter of the work.
    const { violations } = await page.evaluate(() => globalThis.axe.run({ resultTypes: ['violations'] }));
    const found = violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`);
    assert.deepEqual(found, [], address);
    next.push(...(await linked(page)));
    console.log(`ok ${address}`);
  }
  assert.ok(seen.size > 20, `only ${seen.size} pages`);
  assert.deepEqual(errors, []);
  await browser.close();
}

run(open_every_page);
