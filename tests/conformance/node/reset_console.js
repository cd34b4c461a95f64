// Resets a group's offsets in the console. `ResetInConsole.java` is its connected member, and checks what it gets.
'use strict';

const { launch, openConsole } = require('./browser');
const { args, name, run } = require('./scenario');

const address = `http://${args.host || '127.0.0.1'}:${args.management || 15672}`;

async function reset_the_offsets_of_a_connected_consumer() {
  const browser = await launch();
  const page = await openConsole(browser, address);
  const figure = (label, value) => page.locator(`dt:text-is("${label}") + dd:text-is("${value}")`).waitFor();
  await page.goto(`${address}/#/groups/%2F/${name('CG_reset')}`);
  await figure('Members', 1);
  await figure('Lag', 0);
  await page.getByRole('button', { name: 'Reset offsets' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByRole('combobox').selectOption(name('ResetTest'));
  await dialog.getByLabel('the oldest stored message').check();
  await dialog.getByRole('button', { name: 'Reset offsets' }).click();
  await dialog.waitFor({ state: 'detached' });
  await browser.close();
}

run(reset_the_offsets_of_a_connected_consumer);
