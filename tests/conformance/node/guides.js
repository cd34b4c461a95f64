// The manual in a real browser: every page is reached by its links and fits on a phone; the menu, the search
// and the choice of the language work.
'use strict';

const { readFileSync } = require('node:fs');
const { execFileSync } = require('node:child_process');

const { chromium } = require('playwright-core');

const { args, assert, run } = require('./scenario');
const { patientPage } = require('./timeouts');

const home = `http://${args.host || '127.0.0.1'}:${args.management || 15672}/docs`;
const axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');

/** These pages have the same frame as the others. Opening them all would take a third longer. */
const FOR_DEVELOPERS = /\/decisions\/(?!index)|\/source\/(ARCHITECTURE|CONTRIBUTING|GLOSSARY)/;

const viewport = { width: 390, height: 800 };

/** The pages that a page links to. */
function linked(page) {
  return page.$$eval('a[href]', (links) => links.map((link) => link.href.split('#')[0]));
}

/** Runs `steps` on a new page, which must report no error. */
async function withPage(options, steps) {
  const executablePath = execFileSync('which', ['chromium']).toString().trim();
  const browser = await chromium.launch({ executablePath, timeout: 0 });
  const page = await patientPage(browser, { viewport, locale: 'en-US', ...options });
  await page.addInitScript(axe);
  const errors = [];
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (line) => line.type() === 'error' && errors.push(line.text()));
  await steps(page);
  assert.deepEqual(errors, []);
  await browser.close();
}

async function assertUsable(page) {
  const width = await page.evaluate(() => document.documentElement.scrollWidth);
  assert.ok(width <= page.viewportSize().width, `${page.url()} is ${width} wide`);
  // Describing the elements that pass would be a quarter of the work.
  const { violations } = await page.evaluate(() => globalThis.axe.run({ resultTypes: ['violations'] }));
  const found = violations.map(({ id, nodes }) => `${id}: ${nodes[0].html}`);
  assert.deepEqual(found, [], page.url());
}

function arrival(page, address) {
  return page.waitForURL(encodeURI(`${home}/${address}`));
}

async function open_every_page() {
  await withPage({}, async (page) => {
    const seen = new Set();
    const next = [`${home}/index.html`];
    while (next.length > 0) {
      const address = next.pop();
      if (seen.has(address) || !address.startsWith(home)) continue;
      seen.add(address);
      if (FOR_DEVELOPERS.test(address) || !address.endsWith('.html')) {
        assert.equal((await page.request.get(address)).status(), 200, address);
        continue;
      }
      const response = await page.goto(address);
      assert.equal(response.status(), 200, address);
      await assertUsable(page);
      const broken = await page.$$eval('img', (all) => all.filter((it) => !it.naturalWidth).map((it) => it.src));
      assert.deepEqual(broken, [], address);
      next.push(...(await linked(page)));
      console.log(`ok ${address}`);
    }
    assert.ok(seen.size > 60, `only ${seen.size} pages`);
  });
}

async function use_the_menu_of_a_phone() {
  await withPage({ colorScheme: 'dark' }, async (page) => {
    await page.goto(`${home}/start.html`);
    const sidebar = page.getByRole('navigation');
    assert.equal(await sidebar.isVisible(), false);
    await page.getByRole('button', { name: 'Menu' }).press('Enter');
    assert.equal(await sidebar.locator('summary').count(), 8);
    await sidebar.getByText('Operate', { exact: true }).press('Enter');
    await assertUsable(page);
    await sidebar.getByRole('link', { name: 'Ports' }).press('Enter');
    await arrival(page, 'operate/ports.html');
  });
}

/** Types a query. `address` must be among the first three results, with `text` in its excerpt. */
async function assertFound(page, query, address, text) {
  await page.getByRole('dialog').getByRole('textbox').fill(query);
  await page.locator('dialog li').first().waitFor();
  const hits = await page.$$eval('dialog a', (all) => all.slice(0, 3).map((it) => [decodeURI(it.href), it.text]));
  const isFound = hits.some(([href, shown]) => href.startsWith(`${home}/${address}`) && shown.includes(text));
  assert.ok(isFound, `${query}: ${hits.join('\n')}`);
}

async function search() {
  await withPage({ viewport: { width: 1280, height: 800 } }, async (page) => {
    await page.goto(`${home}/start.html`);
    await page.keyboard.press('/');
    await assertFound(page, 'limits.outbox_bytes', 'reference/configuration.html#', 'outbox_bytes');
    await assertFound(page, '--data-dir', 'reference/commands.html#', '--data-dir');
    await assertFound(page, 'login refused user="bob"', 'operate/monitor.html#the-log', 'login refused');
    await page.getByRole('textbox').fill('fuzz');
    const pages = await page.$$eval('dialog a', (all) => all.map((it) => it.pathname));
    const isInternal = pages.map((path) => /\/(internals|decisions)\//.test(path) || FOR_DEVELOPERS.test(path));
    assert.ok(isInternal.includes(true), `the internals are searched: ${pages}`);
    assert.deepEqual(isInternal, [...isInternal].sort(), `pages for users come first: ${pages}`);
    await assertFound(page, 'replace a node', 'operate/cluster.html#replace-a-node', 'Replace');
    await assertUsable(page);
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await arrival(page, 'operate/cluster.html#replace-a-node');
    await page.keyboard.press('Control+k');
    await page.getByRole('textbox').fill('(qqqq* [');
    await page.getByText('Nothing found').waitFor();
  });
}

/** The queries of `pasted-errors.txt` in a language, each with the address that it must find. */
function pastedErrors(language) {
  const found = [];
  let address;
  for (const line of readFileSync(`${__dirname}/pasted-errors.txt`, 'utf8').split('\n')) {
    const [, only, query] = line.match(/^ {2}(?:(en|zh): )?(.*)/) ?? [];
    if (query && (only ?? language) === language) found.push([query, address]);
    if (!/^\w/.test(line)) continue;
    const [file, anchor, translated = anchor] = line.split(/[# ]/);
    address = language === 'zh' ? `zh/${file}#${translated}` : `${file}#${anchor}`;
  }
  return found;
}

async function search_errors() {
  for (const [language, start] of [['en', 'start.html'], ['zh', 'zh/start.html']]) {
    await withPage({ locale: language }, async (page) => {
      await page.goto(`${home}/${start}`);
      await page.keyboard.press('/');
      await page.getByRole('dialog').getByRole('textbox').fill('troika');
      await page.locator('dialog li').first().waitFor();
      const [queries, missed] = [pastedErrors(language), []];
      assert.ok(queries.length > 50, `only ${queries.length} queries`);
      for (const [query, address] of queries) {
        await page.locator('dialog input').fill(query);
        const first = await page.$$eval('dialog a', (all) => decodeURI(all[0]?.href));
        if (first !== `${home}/${address}`) missed.push(`${query}: ${first}`);
      }
      assert.deepEqual(missed, []);
    });
  }
}

async function read_in_chinese() {
  await withPage({ locale: 'zh-CN' }, async (page) => {
    await page.goto(home);
    await arrival(page, 'zh/index.html');
    // An English page keeps the Chinese frame.
    await page.goto(`${home}/reference/limits.html`);
    await page.getByRole('button', { name: '目录' }).click();
    assert.equal(await page.locator('nav [aria-current]').textContent(), '各项上限 英文');
    await page.getByRole('button', { name: '搜索' }).click();
    await assertFound(page, '如何替换节点', 'zh/operate/cluster.html#替换节点', '替换');
    await assertFound(page, 'outbox_bytes', 'reference/configuration.html#', 'outbox_bytes');
    await assertUsable(page);
    await page.goto(`${home}/zh/start.html`);
    await page.getByRole('banner').getByRole('link', { name: 'English' }).click();
    await arrival(page, 'start.html');
    await page.goto(home, { waitUntil: 'commit' });
    await arrival(page, 'index.html');
  });
}

run(use_the_menu_of_a_phone, search, search_errors, read_in_chinese, open_every_page);
