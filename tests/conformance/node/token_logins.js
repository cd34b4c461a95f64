// For `cargo xtask bench logins`: the server's CPU time for whole AMQP connections that log in with different tokens.
'use strict';

const { spawn } = require('node:child_process');
const { generateKeyPairSync, sign } = require('node:crypto');
const { mkdtempSync, readFileSync, rmSync, writeFileSync } = require('node:fs');
const { tmpdir } = require('node:os');
const { setTimeout: sleep } = require('node:timers/promises');

const amqp = require('amqplib');

const { args, assert, run } = require('./scenario');

const LOGINS = 1000;
/** An address of this process alone, so that the server can have its usual ports. */
const hostname = `127.${64 + ((process.pid >> 8) & 127)}.${process.pid & 255}.1`;
const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
const dir = mkdtempSync(`${tmpdir()}/troika-logins-`);
let server;

process.on('exit', () => {
  server?.kill('SIGKILL');
  rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
});

function token(user, scopes) {
  const scope = Array.from({ length: scopes }, (_, at) => `troika.read:%2F/{sub}.queue-${at}.*`).join(' ');
  const claims = { sub: `user-${user}`, aud: 'troika', exp: Math.floor(Date.now() / 1000) + 3600, scope };
  const parts = [{ alg: 'RS256', kid: 'k' }, claims].map((one) => Buffer.from(JSON.stringify(one)));
  const signed = parts.map((one) => one.toString('base64url')).join('.');
  return `${signed}.${sign('sha256', Buffer.from(signed), privateKey).toString('base64url')}`;
}

/** With Nagle's algorithm, the client would take 0.1 s for each, and the server's timers would count, too. */
const SOCKET = { noDelay: true };
const logIn = async (password) => (await amqp.connect({ hostname, username: 'any', password }, SOCKET)).close();

/** In user and system mode, in ticks of 10 ms. */
function cpuSeconds() {
  const fields = readFileSync(`/proc/${server.pid}/stat`, 'utf8').split(') ')[1].split(' ');
  return (Number(fields[11]) + Number(fields[12])) / 100;
}

async function start() {
  writeFileSync(`${dir}/key.pem`, publicKey.export({ type: 'spki', format: 'pem' }));
  const oauth = `[logins.oauth]\naudience = "troika"\nkeys.k = "${dir}/key.pem"`;
  writeFileSync(`${dir}/troika.toml`, `listeners.bind = "${hostname}"\n${oauth}`);
  server = spawn(args.troika, ['serve'], { cwd: dir, stdio: 'ignore' });
  server.on('exit', () => assert.fail('the server has ended'));
  while (await logIn(token(0, 1)).catch((error) => error.code === 'ECONNREFUSED')) await sleep(100);
}

async function measure() {
  for (const scopes of [10, 150]) {
    const tokens = Array.from({ length: LOGINS }, (_, user) => token(user, scopes));
    const before = cpuSeconds();
    for (const one of tokens) await logIn(one);
    const spent = (cpuSeconds() - before).toFixed(2);
    console.log(`${LOGINS} logins, RS256, ${scopes} scopes in ${tokens[0].length} bytes: ${spent} CPU seconds`);
  }
}

run(start, measure);
