// What the Node.js scenarios share: arguments, checks, waits.
//
// Arguments are `key=value` words (`host`, `amqp`, `nameserver`, `run`). Exit codes: 0 passed, 1 failed.
// An error that no handler catches fails the scenario. The harness ends one that prints no `ok` for a long time.
'use strict';

const assert = require('node:assert/strict');
const { once } = require('node:events');
const { readFileSync } = require('node:fs');
const { availableParallelism } = require('node:os');

const args = Object.fromEntries(
  process.argv.slice(2).map((word) => {
    const at = word.indexOf('=');
    return [word.slice(0, at), word.slice(at + 1)];
  }),
);
const host = args.host || '127.0.0.1';

function end(code, line) {
  // The exit waits for the line: standard output is a pipe here.
  process.stdout.write(`${line}\n`, () => process.exit(code));
}

function fail(reason) {
  end(1, `FAILED ${reason && reason.stack ? reason.stack : reason}`);
}

/** How many times longer than on an idle machine a thread takes at this moment. */
function slowdown() {
  const runnable = parseInt(readFileSync('/proc/loadavg', 'utf8').split(' ')[3], 10);
  return Math.max(1, runnable / availableParallelism());
}

/** The seconds of an idle machine that a wait may take. The harness allows a step some more. */
const PATIENCE_S = 100;

/** A promise that fails after that time, for events that may never come. */
function within(what, promise) {
  let timer;
  let waited = 0;
  const late = new Promise((_, reject) => {
    timer = setInterval(() => {
      waited += 1 / slowdown();
      if (waited >= PATIENCE_S) reject(new Error(`in ${PATIENCE_S} s not seen: ${what}`));
    }, 1000);
  });
  return Promise.race([promise, late]).finally(() => clearInterval(timer));
}

/** Runs the parts of a scenario in order and ends the process with the verdict. */
async function run(...parts) {
  let part = '';
  process.on('SIGQUIT', () => end(1, `in ${part}`));
  // A part that waits for an event that cannot come any more must not pass for lack of work.
  process.on('beforeExit', () => fail(`nothing is left to wait for in ${part}`));
  process.on('uncaughtException', fail);
  process.on('warning', fail);
  try {
    for (const next of parts) {
      part = next.name;
      await next();
      console.log(`ok ${part}`);
    }
    end(0, 'passed');
  } catch (reason) {
    fail(reason);
  }
}

module.exports = {
  args,
  amqp: `amqp://guest:guest@${host}:${args.amqp || 5672}`,
  nameserver: `${host}:${args.nameserver || 9876}`,
  /** A name of this run, for brokers that outlive one scenario. */
  name: (base) => base + (args.run || ''),
  assert,
  once,
  run,
  within,
};
