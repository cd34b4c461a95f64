// What the scenarios of the console share: Chromium, a page with a session, and the harness of a cluster.
'use strict';

const { execFileSync } = require('node:child_process');
const { createInterface } = require('node:readline');

const { chromium } = require('playwright-core');

const { assert } = require('./scenario');
const { patientPage } = require('./timeouts');

function launch() {
  const executablePath = execFileSync('which', ['chromium']).toString().trim();
  const flags = ['--disable-background-networking', '--disable-component-update', '--disable-sync'];
  return chromium.launch({ executablePath, args: flags, timeout: 0 });
}

/** A page of the console in English, after the login. An error of its scripts fails the scenario. */
async function openConsole(browser, address, user = 'guest', password = 'guest') {
  const page = await patientPage(browser, { locale: 'en-GB' });
  page.on('pageerror', (error) => assert.fail(error));
  await page.goto(address);
  await page.getByLabel('User', { exact: true }).fill(user);
  await page.getByLabel('Password', { exact: true }).fill(password);
  await page.getByRole('button', { name: 'Log in', exact: true }).click();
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

module.exports = { launch, openConsole, operate };
