// The Node.js client of RocketMQ from another machine, with the right keys, with wrong ones and without. The
// argument `keys` tells whether they are needed or ignored.
'use strict';

const { args, assert, name, nameserver, run, within } = require('./scenario');
const { rocketmqClient } = require('./timeouts');

const { Consumer, Message, Producer } = rocketmqClient();

// This client does not let topics create themselves; the one named after the broker always exists.
const topic = 'broker-a';
const silent = { info() {}, debug() {}, warn() {}, error() {} };
const RIGHT = { accessKey: 'ann', secretKey: 'signing secret' };
const OTHERS = {
  wrong: { accessKey: 'ann', secretKey: 'another secret' },
  unknown: { accessKey: 'rocketmq2', secretKey: '12345678' },
  none: {},
};

function options(kind, group, keys) {
  return {
    // Only a discovery by HTTP would use it.
    httpclient: {},
    logger: silent,
    nameSrv: nameserver,
    instanceName: `${group}_${kind}`,
    [`${group}Group`]: name(`Node_${group}_${kind}`),
    ...keys,
  };
}

async function started(kind, keys) {
  const producer = new Producer(options(kind, 'producer', keys));
  producer.on('error', () => {});
  await within('the producer', producer.ready());
  return producer;
}

async function use(kind, keys) {
  const producer = await started(kind, keys);
  const sent = await producer.send(new Message(topic, kind, `from ${kind}`));
  assert.equal(sent.sendStatus, 'SEND_OK');
  const consumer = new Consumer(options(kind, 'consumer', keys));
  consumer.on('error', () => {});
  const got = new Promise((resolve) => {
    consumer.subscribe(topic, kind, async (message) => resolve(message.body.toString()));
  });
  await within('the consumer', consumer.ready());
  assert.equal(await within('the message', got), `from ${kind}`);
  await consumer.close();
  await producer.close();
}

async function refused(kind, keys) {
  const attempt = async () => {
    const producer = await started(kind, keys);
    await producer.send(new Message(topic, kind, 'x'));
  };
  await assert.rejects(within('an answer', attempt()), (error) => {
    console.log(`refused with: ${error.message}`);
    return !error.message.includes('not seen');
  });
}

run(
  async function right() {
    await use('right', RIGHT);
  },
  async function others() {
    for (const [kind, keys] of Object.entries(OTHERS)) {
      await (args.keys === 'needed' ? refused : use)(kind, keys);
    }
  },
);
