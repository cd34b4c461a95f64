// The Node.js client `amqplib`: ordinary use, and a close that overtakes publishes.
'use strict';

const client = require('amqplib');
const { amqp, assert, name, once, run, within } = require('./scenario');

/** A connection; an error that it emits ends the scenario, since nobody listens for it. */
const open = () => client.connect(amqp);

async function publish_consume_ack() {
  const connection = await open();
  const channel = await connection.createConfirmChannel();
  const queue = name('amqplib');
  await channel.assertQueue(queue, { durable: true });
  const headers = { colour: 'grün', n: 7, nested: { list: [1, 'two', true] } };
  for (let n = 0; n < 10; n++) {
    channel.sendToQueue(queue, Buffer.from(`m${n}`), { persistent: true, messageId: `id-${n}`, headers });
  }
  await channel.waitForConfirms();
  await channel.prefetch(3);
  const seen = [];
  const consume = (resolve) => channel.consume(queue, (message) => {
    seen.push(message);
    channel.ack(message);
    if (seen.length === 10) resolve();
  }, { consumerTag: 'reader' });
  await within('ten messages', new Promise(consume));
  await channel.cancel('reader');
  assert.deepEqual(seen.map((message) => message.content.toString()), [...Array(10).keys()].map((n) => `m${n}`));
  assert.deepEqual(seen[3].properties.headers, headers);
  assert.equal(seen[3].properties.messageId, 'id-3');
  await channel.deleteQueue(queue);
  await channel.close();
  await connection.close();
}

/** The client sends over several buffers: its connection.close overtakes publishes, which it still sends then. */
async function close_behind_publishes() {
  for (const count of [1, 2000, 100000]) {
    const connection = await open();
    const channel = await connection.createChannel();
    const { queue } = await channel.assertQueue('', { exclusive: true });
    for (let n = 0; n < count; n++) channel.sendToQueue(queue, Buffer.alloc(28, 'x'));
    const socket = connection.connection.stream;
    const ended = once(socket, 'close');
    await connection.close();
    const [failed] = await within('the end of the socket', ended);
    assert.equal(failed, false, 'a write failed');
  }
}

/** A client that goes on publishing hears why its connection is closed. */
async function reason_reaches_a_busy_client() {
  const connection = await open();
  const errors = [];
  connection.on('error', (error) => errors.push(error.code));
  let isOpen = true;
  connection.on('close', () => { isOpen = false; });
  const channel = await connection.createChannel();
  channel.on('error', () => {});
  const { queue } = await channel.assertQueue('', { exclusive: true });
  const consume = () => channel.consume(queue, () => {}, { consumerTag: 'twice', noAck: true });
  const refused = Promise.allSettled([consume(), consume()]);
  while (isOpen) {
    for (let n = 0; n < 500; n++) channel.sendToQueue(queue, Buffer.alloc(1000));
    await new Promise((resolve) => setImmediate(resolve));
  }
  await refused;
  assert.deepEqual(errors, [530]);
}

run(publish_consume_ack, close_behind_publishes, reason_reaches_a_busy_client);
