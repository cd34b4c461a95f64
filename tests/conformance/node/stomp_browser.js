// @stomp/stompjs in a real browser, at ActiveMQ's and at RabbitMQ's port for WebSocket.
'use strict';

const { execFileSync } = require('node:child_process');
const { readFileSync } = require('node:fs');
const { createServer } = require('node:http');

const { chromium } = require('playwright-core');

const { args, assert, name, once, run } = require('./scenario');
const { patientPage } = require('./timeouts');

const host = args.host || '127.0.0.1';
const ACTIVEMQ = `ws://${host}:${args.stomp_ws || 61614}`;
const RABBITMQ = `ws://${host}:${args.web_stomp || 15674}/ws`;
const GUEST = { login: 'guest', passcode: 'guest' };
const library = readFileSync(require.resolve('@stomp/stompjs'), 'utf8');

let browser;
let site;
let page;

/** Runs in the page. `connect` resolves with a client, or with the ERROR that has refused it. */
function installHelpers() {
  const { Client, Versions } = globalThis.StompJs;
  globalThis.connect = (brokerURL, connectHeaders, version = '1.2', heartbeat = 0) =>
    new Promise((resolve, reject) => {
      const client = new Client({
        brokerURL,
        connectHeaders,
        stompVersions: new Versions([version]),
        heartbeatIncoming: heartbeat,
        heartbeatOutgoing: 0,
        // A busy machine must not end the connection.
        heartbeatToleranceMultiplier: 600,
        reconnectDelay: 0,
        onConnect: () => resolve(client),
        onStompError: (frame) => resolve({ refusal: frame.headers.message }),
        onWebSocketClose: ({ code }) => reject(new Error(`closed with ${code}`)),
      });
      client.activate();
    });
  globalThis.collect = (client, destination, count) =>
    new Promise((resolve) => {
      const messages = [];
      const take = (message) => {
        message.ack();
        if (messages.push(message) === count) resolve(messages);
      };
      client.subscribe(destination, take, { ack: 'client-individual' });
    });
}

async function open(siteName) {
  page = await patientPage(browser);
  await page.goto(`http://${siteName}:${site.address().port}/`);
  await page.addScriptTag({ content: library });
  await page.evaluate(installHelpers);
}

async function start() {
  site = createServer((_, reply) => reply.setHeader('content-type', 'text/html').end('<title>shop</title>'));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  const executablePath = execFileSync('which', ['chromium']).toString().trim();
  const flags = ['--disable-background-networking', '--disable-component-update', '--disable-sync'];
  flags.push('--no-proxy-server', '--host-resolver-rules=MAP shop.test 127.0.0.1');
  browser = await chromium.launch({ executablePath, args: flags, timeout: 0 });
  await open('localhost');
}

async function text_and_bytes_arrive_in_every_version() {
  for (const url of [ACTIVEMQ, RABBITMQ]) {
    for (const version of ['1.0', '1.1', '1.2']) {
      const seen = await page.evaluate(
        async ([url, login, version, destination]) => {
          const client = await globalThis.connect(url, login, version);
          const kinds = new Set();
          client.webSocket.addEventListener('message', ({ data }) => kinds.add(typeof data));
          const binaryBody = Uint8Array.from({ length: 600_000 }, (_, at) => at % 251);
          client.publish({ destination, body: 'grüße 😀', skipContentLengthHeader: true });
          client.publish({ destination, binaryBody });
          const [text, bytes] = await globalThis.collect(client, destination, 2);
          const isWhole = bytes.binaryBody.join() === binaryBody.join();
          const { protocol } = client.webSocket;
          const closed = new Promise((resolve) => client.webSocket.addEventListener('close', resolve));
          await client.deactivate();
          return [protocol, text.body, isWhole, [...kinds], (await closed).wasClean];
        },
        [url, GUEST, version, `/queue/${name('browser')}-${url.length}-${version}`],
      );
      const protocol = `v${version.replace('.', '')}.stomp`;
      assert.deepEqual(seen, [protocol, 'grüße 😀', true, ['string', 'object'], true], `${url} ${version}`);
    }
  }
}

async function each_frame_and_heart_beat_is_one_message() {
  const messages = await page.evaluate(
    async ([url, login, destination]) => {
      const client = await globalThis.connect(url, login, '1.2', 1000);
      const messages = [];
      const beat = new Promise((resolve) => {
        client.webSocket.addEventListener('message', ({ data }) => (data === '\n' ? resolve() : messages.push(data)));
      });
      for (let count = 0; count < 100; count++) client.publish({ destination, body: String(count) });
      await Promise.all([globalThis.collect(client, destination, 100), beat]);
      return messages;
    },
    [ACTIVEMQ, GUEST, `/queue/${name('browser-many')}`],
  );
  const bodies = messages.map((text) => text.slice(text.indexOf('\n\n') + 2).trimEnd());
  assert.deepEqual(
    bodies,
    Array.from({ length: 100 }, (_, count) => `${count}\0`),
  );
}

const isAdmitted = (login) =>
  page.evaluate(async ([url, login]) => !('refusal' in (await globalThis.connect(url, login))), [ACTIVEMQ, login]);

async function a_foreign_page_needs_a_real_password() {
  assert.ok(await isAdmitted({}));
  await open('shop.test');
  assert.ok(!(await isAdmitted({})) && !(await isAdmitted(GUEST)));
  const headers = { authorization: `Basic ${Buffer.from('guest:guest').toString('base64')}` };
  for (const [path, data] of [
    ['users/shopper', { password: 'sesame', tags: '' }],
    ['permissions/%2F/shopper', { configure: '.*', write: '.*', read: '.*' }],
  ]) {
    await page.request.put(`http://${host}:${args.management}/api/${path}`, { headers, data, failOnStatusCode: true });
  }
  assert.ok(await isAdmitted({ login: 'shopper', passcode: 'sesame' }));
  await browser.close();
}

run(
  start,
  text_and_bytes_arrive_in_every_version,
  each_frame_and_heart_beat_is_one_message,
  a_foreign_page_needs_a_real_password,
);
