// rhea over TLS and over WebSocket with TLS: with a password, and as the user of a certificate.
'use strict';

const { readFileSync } = require('node:fs');
const rhea = require('rhea');
const WebSocket = require('ws');
const { connect, receiver, runSteps, sender } = require('./amqp10');
const { args, name } = require('./scenario');

const pem = (file) => readFileSync(`${args.tls}/${file}.pem`);
const TLS = { transport: 'tls', host: 'localhost', servername: 'localhost', port: args.amqps, ca: pem('ca') };
const BOB = { username: 'bob', password: 'sesame' };

/** Whether a message of several frames comes back. */
async function exchange(options) {
  const connection = await connect(options);
  const [address, body] = [`/queue/${name('encrypted')}`, 'x'.repeat(300_000)];
  await (await sender(connection, address)).deliverAll({ body });
  const link = await receiver(connection, address);
  const found = await link.bodies(1);
  await link.end();
  await connection.end();
  return found === body;
}

function external(options) {
  const mechanisms = rhea.sasl.client_mechanisms();
  mechanisms.enable_external();
  return { ...TLS, ...options, sasl_mechanisms: mechanisms };
}

const refusal = (options) => connect(options).then(() => 'opened', (error) => error.message);

runSteps(() => connect({ ...TLS, ...BOB }), [
  ['a password', [], 'true', () => exchange({ ...TLS, ...BOB })],
  ['a certificate', [], 'true', () => exchange(external({ cert: pem('ann'), key: pem('ann-key') }))],
  ['the port for all protocols', [], 'true', () => exchange({ ...TLS, ...BOB, port: args.auto_tls })],
  ['WebSocket', [], 'true', () => {
    const url = `wss://localhost:${args.stomp_wss}`;
    return exchange({ ...BOB, connection_details: rhea.websocket_connect(WebSocket)(url, ['amqp'], { ca: TLS.ca }) });
  }],
  ['a wrong password', [], 'Failed to authenticate: 1', () => refusal({ ...TLS, ...BOB, password: 'wrong' })],
  ['the certificate of no user', [], 'Failed to authenticate: 1', () => {
    return refusal(external({ cert: pem('eve'), key: pem('eve-key') }));
  }],
]);
