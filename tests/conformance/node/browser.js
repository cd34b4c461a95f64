// What the scenarios of the console share: Chromium, a page with a session, and the harness of a cluster.
'use strict';

const { execFileSync } = require('node:child_process');
const { createInterface } = require('node:readline');

const { chromium } = require('playwright-core');

const { assert } = require('./scenario');
const { patientPage } = require('./timeouts');

/** For a step that is repeated if it fails. */
const SOON = { timeout: 5000 };

/** A machine that starves a node causes an election at any moment, so a request may have to be repeated. */
async function until(isDone, attempt) {
  while (!(await isDone())) {
    await attempt().catch(() => {});
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

function launch() {
  const executablePath = execFileSync('which', ['chromium']).toString().trim();
  const flags = ['--disable-background-networking', '--disable-component-update', '--disable-sync'];
  return chromium.launch({ executablePath, args: flags, timeout: 0 });
}

/** On an English login page. */
async function logIn(page, name, password) {
  const logOut = page.getByRole('button', { name: 'Log out' });
  await page.getByLabel('User', { exact: true }).fill(name);
  await until(
    () => logOut.isVisible(),
    async () => {
      await page.getByLabel('Password', { exact: true }).fill(password, SOON);
      await page.getByRole('button', { name: 'Log in' }).click(SOON);
      await logOut.waitFor(SOON);
    },
  );
}

/** Waits for a text in Chinese, and then for the same one in English. */
async function seeInBoth(page, english, chinese) {
  for (const [language, text] of [
    ['zh', chinese],
    ['en', english],
  ]) {
    await page.getByLabel(/^(Language|语言)$/).selectOption(language);
    await page.getByText(text).first().waitFor();
  }
}

/** A page of the console in English, after the login. An error of its scripts fails the scenario. */
async function openConsole(browser, address, user = 'guest', password = 'guest') {
  const page = await patientPage(browser, { locale: 'en-GB' });
  page.on('pageerror', (error) => assert.fail(error));
  await page.goto(address);
  await logIn(page, user, password);
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  return page;
}

let answers;

/** Has the harness of a cluster execute a line, such as `kill 1`. */
async function operate(...words) {
  answers ??= createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  console.log(`OPERATE ${words.join(' ')}`);
  assert.equal((await answers.next()).value, 'DONE');
}

module.exports = { launch, logIn, openConsole, operate, seeInBoth, SOON, until };
