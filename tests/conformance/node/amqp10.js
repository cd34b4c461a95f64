// What the scenarios with rhea share: links whose events can be awaited, and steps with an expected outcome.
//
// With `original=NAME`, only the steps for that broker run, and their outcomes are printed without a verdict.
// `only=TEXT` chooses steps by name.
'use strict';

const rhea = require('rhea');
const { args, assert, run, within } = require('./scenario');

/** The events of these names, in their order. */
function events(emitter, ...names) {
  const [arrived, waiting] = [[], []];
  for (const name of names) {
    emitter.on(name, (context) => (waiting.shift() ?? ((event) => arrived.push(event)))({ name, ...context }));
  }
  const next = async () => arrived.shift() ?? within(names.join(', '), new Promise((resolve) => waiting.push(resolve)));
  return { next, count: () => arrived.length };
}

/** An exception for an error of the protocol. */
function refusal(error) {
  return Object.assign(new Error(error?.description ?? error?.message), { condition: error?.condition });
}

/** Resolves to an open connection, or rejects with the error of the broker. */
async function connect(options = {}) {
  const container = rhea.create_container({ id: options.container_id ?? rhea.generate_uuid() });
  const address = { host: args.host ?? '127.0.0.1', port: args.amqp ?? 5672 };
  const connection = container.connect({ ...address, reconnect: false, ...options });
  const changes = events(connection, 'connection_open', 'connection_error', 'connection_close', 'disconnected');
  let change = await changes.next();
  if (change.name === 'connection_open' && connection.properties?.['amqp:connection-establishment-failed']) {
    change = await changes.next();
  }
  if (change.name !== 'connection_open') throw refusal(change.error ?? connection.error);
  connection.end = async () => {
    connection.close();
    assert.equal((await changes.next()).name, 'connection_close');
  };
  return connection;
}

/** Resolves to the link, or rejects with the error of the detach that refuses it. */
async function attached(link, role, terminus) {
  const changes = events(link, `${role}_open`, `${role}_close`);
  link.on(`${role}_error`, () => {});
  await changes.next();
  link.ended = async () => {
    await changes.next();
    return link.error;
  };
  link.end = () => {
    link.close();
    return link.ended();
  };
  if (!link.remote.attach[terminus]?.described) throw refusal(await link.ended());
  return link;
}

/** Its `deliver` resolves to the name of the outcome, with the condition of a rejection. */
async function sender(parent, options) {
  const link = parent.open_sender(options);
  const outcomes = events(link, 'accepted', 'released', 'rejected');
  const sendable = events(link, 'sendable');
  link.ready = async () => {
    while (!link.sendable()) await sendable.next();
  };
  link.deliver = async (message) => {
    await link.ready();
    link.send(message);
    const { name, delivery } = await outcomes.next();
    return [name, delivery.remote_state.error?.condition].filter(Boolean).join(' ');
  };
  link.deliverAll = async (...messages) => {
    for (const message of messages) assert.equal(await link.deliver(message), 'accepted');
  };
  return attached(link, 'sender', 'target');
}

/** It settles nothing by itself. Its `take` accepts messages, and resolves to them. */
async function receiver(parent, source, options = {}) {
  const link = parent.open_receiver({ source, autoaccept: false, ...options });
  link.inbox = events(link, 'message');
  link.take = async (count) => {
    const messages = [];
    while (messages.length < count) {
      const { message, delivery } = await link.inbox.next();
      delivery.accept();
      messages.push(message);
    }
    return messages;
  };
  link.bodies = async (count) => (await link.take(count)).map((message) => message.body).join(' ');
  return attached(link, 'receiver', 'source');
}

/** `opened`, or the condition with which the broker refuses a link or a connection. */
function verdict(opening) {
  return opening.then(() => 'opened', (error) => error.condition ?? Promise.reject(error));
}

/** Runs steps of the form `[name, originals, expected outcome, body]`. A body gets a new connection. */
function runSteps(open, steps) {
  const isChosen = ([name, originals]) => name.includes(args.only ?? '')
    && (!args.original || originals.includes(args.original));
  run(async function all_steps() {
    for (const [name, , expected, body] of steps.filter(isChosen)) {
      console.log(`next: ${name}`);
      const connection = await open();
      const outcome = String(await body(connection));
      await connection.end();
      if (!args.original) assert.equal(outcome, expected);
      console.log(`ok ${name} => ${outcome}`);
    }
  });
}

module.exports = { connect, events, receiver, runSteps, sender, verdict };
