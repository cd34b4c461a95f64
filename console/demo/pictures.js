// Takes pictures of the console's pages with Chromium, to look at every page after a change:
//
//     node demo/pictures.js http://127.0.0.1:15672 DIRECTORY [en|zh] [light|dark] [laptop|phone|screen] [PAGE…]
//
// The first two show whole pages, `screen` what a laptop shows without scrolling. company.py and
// Company.java fill a broker; readme.js makes the pictures of the README.

import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';

import { chromium } from 'playwright-core';

const [address, directory, language = 'en', theme = 'light', device = 'laptop', ...chosen] =
  process.argv.slice(2);

const SIZES = {
  laptop: { width: 1366, height: 860 },
  screen: { width: 1366, height: 860 },
  phone: { width: 390, height: 844 },
};
const PAGES = {
  overview: '',
  topology: 'topology',
  queues: 'queues',
  queue: 'queues/%2F/mails.outgoing',
  exchange: 'exchanges/%2F/shop',
  topic: 'topics/%2F/deliveries',
  group: 'groups/%2F/tracking',
  messages: 'messages?queue=mails.outgoing&vhost=%2F',
  explain: 'messages?view=explain&exchange=shop&key=order.paid&expected=stock.updates',
  'dead-letters': 'dead-letters',
  connections: 'connections',
  users: 'users',
  user: 'users/shop',
  policies: 'policies',
  bridges: 'bridges',
  cluster: 'cluster',
  disk: 'disk',
  memory: 'memory',
  start: 'start',
  settings: 'settings',
  configuration: 'settings?view=configuration',
  definitions: 'settings?view=definitions',
  changes: 'settings?view=changes',
  log: 'settings?view=log',
};
/** Much like those of most desktops. Debian has them in `fonts-inter` and `fonts-noto-cjk`. */
const FONTS = 'Inter, "Noto Sans CJK SC", sans-serif';
/** Charts need some samples. */
const SETTLED_MS = 1500;

mkdirSync(directory, { recursive: true });
const executablePath = execFileSync('which', ['chromium']).toString().trim();
const browser = await chromium.launch({
  executablePath,
  args: ['--disable-background-networking'],
});
const page = await browser.newPage({
  viewport: SIZES[device],
  deviceScaleFactor: device === 'phone' ? 2 : 1,
  bypassCSP: true,
});
page.on('console', (line) => line.type() === 'error' && console.log(line.text()));
page.on('pageerror', (error) => console.log(error));
await page.addInitScript(
  ([language, theme]) => {
    localStorage.setItem('troika.language', language);
    localStorage.setItem('troika.theme', theme);
  },
  [language, theme],
);
await page.goto(address);
await page.addStyleTag({ content: `body { font-family: ${FONTS} }` });
if (chosen.length === 0)
  await page.screenshot({ path: `${directory}/login-${language}-${theme}-${device}.png` });
await page.locator('input').first().fill('guest');
await page.locator('input[type=password]').fill('guest');
await page.locator('button.primary').click();
await page.locator('h1').waitFor();
for (const [name, path] of Object.entries(PAGES)) {
  if (chosen.length > 0 && !chosen.includes(name)) continue;
  await page.goto(`${address}/#/${path}`);
  await page.waitForTimeout(name === 'topology' ? 5 * SETTLED_MS : SETTLED_MS);
  if (name === 'explain')
    await page
      .locator('main button.primary')
      .click()
      .then(() => page.waitForTimeout(500));
  if (name === 'messages')
    await page
      .locator('tbody button')
      .first()
      .click({ timeout: 2000 })
      .catch(() => {});
  await page.screenshot({
    path: `${directory}/${name}-${language}-${theme}-${device}.png`,
    fullPage: device !== 'screen',
  });
}
await browser.close();
