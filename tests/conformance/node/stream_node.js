// RabbitMQ's stream client for Node.js. It decodes few types of AMQP 1.0, and another one ends its process.
'use strict';

const net = require('node:net');
const amqplib = require('amqplib');
const rabbit = require('rabbitmq-stream-js-client');
const { amqp, args, assert, name, once, run, within } = require('./scenario');

const host = args.host || '127.0.0.1';
const stream = name('node.telemetry');
const topic = name('node-devices');
let client;

/** The first messages of the stream. */
async function read(count) {
  const messages = [];
  let complete;
  const all = new Promise((resolve) => (complete = resolve));
  const consumer = await client.declareConsumer({ stream, offset: rabbit.Offset.first() }, (message) => {
    if (messages.push(message) === count) complete();
  });
  await within(`${count} messages`, all);
  await client.closeConsumer(consumer.extendedId);
  return messages;
}

/** Sends the bytes to a port, and waits for an answer that contains `end`. */
async function converse(port, bytes, end) {
  const socket = net.connect(Number(port), host);
  socket.write(bytes);
  let answer = Buffer.alloc(0);
  while (!answer.includes(end)) {
    const [more] = await within(`the answer of port ${port}`, once(socket, 'data'));
    answer = Buffer.concat([answer, more]);
  }
  socket.destroy();
}

const sized = (text) => [0, text.length, ...Buffer.from(text)];
const packet = (kind, bytes) => [kind, bytes.length, ...bytes];

async function ownMessages() {
  const port = Number(args.stream || 5552);
  client = await rabbit.connect({ hostname: host, port, username: 'guest', password: 'guest', vhost: '/' });
  await client.createStream({ stream });
  const publisher = await client.declarePublisher({ stream });
  await publisher.send(Buffer.from('own'), { applicationProperties: { unit: 'C' } });
  const [message] = await read(1);
  assert.deepEqual([message.content.toString(), message.applicationProperties], ['own', { unit: 'C' }]);
  await client.deletePublisher(publisher.extendedId);
}

async function fromAmqpWithATable() {
  const connection = await amqplib.connect(amqp);
  const channel = await connection.createConfirmChannel();
  await channel.bindQueue(stream, 'amq.topic', `${topic}.#`);
  channel.publish('amq.topic', `${topic}.0`, Buffer.from('order'), { headers: { unit: 'C', nested: { a: 1 } } });
  await channel.waitForConfirms();
  await connection.close();
  const message = (await read(2))[1];
  assert.deepEqual([message.content.toString(), message.applicationProperties], ['order', { unit: 'C' }]);
}

async function fromMqttWithAResponseTopic() {
  const connect = packet(0x10, [...sized('MQTT'), 5, 2, 0, 0, 0, ...sized(topic)]);
  const properties = [0x08, ...sized('answers')];
  const publish = packet(0x32, [...sized(`${topic}/1`), 0, 7, properties.length, ...properties, ...Buffer.from('21')]);
  await converse(args.mqtt || 1883, Buffer.from([...connect, ...publish]), Buffer.from([0x40, 2, 0, 7]));
  const message = (await read(3))[2];
  assert.equal(message.content.toString(), '21');
  assert.equal(message.messageProperties.replyTo, '/exchanges/amq.topic/answers');
  assert.deepEqual(message.messageAnnotations, { 'x-exchange': 'amq.topic', 'x-routing-key': `${topic}.1` });
}

async function fromAJmsTopic() {
  const send = `SEND\ndestination:/topic/${topic}.2\nreply-to:/queue/answers\nreceipt:1\n\ntext\0`;
  await converse(args.stomp || 61613, `CONNECT\nlogin:guest\npasscode:guest\n\n\0${send}`, 'RECEIPT');
  assert.equal((await read(4))[3].amqpValue, 'text');
}

async function removal() {
  await client.deleteStream({ stream });
  await client.close();
}

run(ownMessages, fromAmqpWithATable, fromMqttWithAResponseTopic, fromAJmsTopic, removal);
