// rhea in both dialects of AMQP 1.0: addresses, outcomes, frames, and management without a library for it.
'use strict';

const rhea = require('rhea');
const { connect, events, receiver, runSteps, sender, verdict } = require('./amqp10');
const { args, assert, name } = require('./scenario');

const [RABBITMQ, ACTIVEMQ, BOTH] = [['rabbitmq'], ['activemq'], ['rabbitmq', 'activemq']];
const GUEST = { username: 'guest', password: 'guest' };
const texts = (...bodies) => bodies.map((body) => ({ body, durable: true }));

/** Resolves to a function that sends a request, and resolves to the response. */
async function management(connection) {
  const ends = { source: '/management', target: '/management' };
  const pair = { name: 'pair', snd_settle_mode: 1, properties: { paired: true }, ...ends };
  // rhea finds an opening link by its name alone, so these two must open in turn.
  const out = await sender(connection, pair);
  const back = await receiver(connection, pair.source, pair);
  let requested = 0;
  return async (subject, to, body = null) => {
    const id = `request ${requested++}`;
    await out.ready();
    out.send({ message_id: id, subject, to, reply_to: '$me', body });
    const { message } = await back.inbox.next();
    assert.equal(message.correlation_id, id);
    return message;
  };
}

/** Declares a durable queue, and resolves to its address. */
async function declared(connection, base, queueArguments = {}) {
  const address = `/queues/${name(base)}`;
  connection.request ??= await management(connection);
  const response = await connection.request('PUT', address, { durable: true, arguments: queueArguments });
  assert.equal(response.subject, '201', response.body);
  return address;
}

/** The address of a new queue, in the dialect of the original. Troika alone gets that of RabbitMQ. */
function anyQueue(connection, base) {
  return args.original === 'activemq' ? `queue://${name(base)}` : declared(connection, base);
}

/** Returns one message in each way, and then rejects it. Resolves to the headers of its deliveries. */
async function returned(connection, address, describe) {
  await (await sender(connection, address)).deliverAll(...texts('m'));
  const link = await receiver(connection, address);
  const seen = [];
  for (const settle of [
    (delivery) => delivery.release(),
    (delivery) => delivery.modified({ delivery_failed: true, message_annotations: { 'x-opt-reason': 'later' } }),
    (delivery) => delivery.reject({ condition: 'amqp:internal-error' }),
  ]) {
    const { message, delivery } = await link.inbox.next();
    seen.push(describe(message));
    settle(delivery);
  }
  return seen.join(', ');
}

async function selected(connection, address, filter) {
  const messages = ['red', 'blue', 'red'].map((colour, n) => ({
    body: `${colour}${n}`, subject: colour, application_properties: { colour },
  }));
  await (await sender(connection, address)).deliverAll(...messages);
  return (await receiver(connection, { address, filter })).bodies(2);
}

const OF_BOTH = [
  ['a large message in frames of 512 bytes', BOTH, 'true', async (connection) => {
    const address = await anyQueue(connection, 'rhea.large');
    const small = await connect({ ...GUEST, max_frame_size: 512 });
    const content = Buffer.from(Array.from({ length: 200_000 }, (_, n) => n % 251));
    await (await sender(connection, address)).deliverAll({ body: rhea.message.data_section(content) });
    const [message] = await (await receiver(small, address)).take(1);
    await small.end();
    return content.equals(message.body.content);
  }],
  ['credit and drain', BOTH, 'a b, 0 more, c, credit 0', async (connection) => {
    const address = await anyQueue(connection, 'rhea.credit');
    const link = await receiver(connection, address, { credit_window: 0 });
    const out = await sender(connection, address);
    link.add_credit(2);
    await out.deliverAll(...texts('a', 'b', 'c'));
    const granted = await link.bodies(2);
    // A round trip, which a third message would precede.
    await (await sender(connection, address)).end();
    const more = link.inbox.count();
    const drained = events(link, 'receiver_drained');
    link.add_credit(10);
    link.drain_credit();
    await drained.next();
    return `${granted}, ${more} more, ${await link.bodies(link.inbox.count())}, credit ${link.credit}`;
  }],
  ['a closed link returns its unsettled messages', BOTH, 'a b', async (connection) => {
    const address = await anyQueue(connection, 'rhea.unsettled');
    await (await sender(connection, address)).deliverAll(...texts('a', 'b'));
    const first = await receiver(connection, address);
    await first.inbox.next();
    await first.end();
    return (await receiver(connection, address)).bodies(2);
  }],
  ['bodies of all kinds', BOTH, 'text,[1,"two",null],{"a":{"b":true}},[[1],["x"]],ab|cd', async (connection) => {
    const address = await anyQueue(connection, 'rhea.bodies');
    const sections = [
      rhea.message.sequence_sections([[1], ['x']]),
      rhea.message.data_sections(['ab', 'cd'].map((text) => Buffer.from(text))),
    ];
    await (await sender(connection, address)).deliverAll(
      ...texts('text', [1, 'two', null], { a: { b: true } }, ...sections));
    const messages = await (await receiver(connection, address)).take(5);
    const [text, list, map, sequences, data] = messages.map((message) => message.body);
    return [text, ...[list, map, sequences.content].map((it) => JSON.stringify(it)), data.content.join('|')];
  }],
  ['a container-id twice', BOTH, 'opened', async () => {
    const options = { ...GUEST, container_id: name('twice') };
    const first = await connect(options);
    const outcome = await verdict(connect(options).then((second) => second.end()));
    await first.end();
    return outcome;
  }],
  ['a receiver that settles second', BOTH, 'mode 1, settled', async (connection) => {
    const address = await anyQueue(connection, 'rhea.second');
    await (await sender(connection, address)).deliverAll(...texts('m'));
    const other = await connect(GUEST);
    const ended = events(other, 'session_close', 'connection_close');
    other.on('session_error', () => {});
    const refused = ended.next().then((end) => Promise.reject(end.session?.error ?? other.error));
    const outcome = await Promise.race([receiver(other, address, { rcv_settle_mode: 1 }), refused]).then(
      async (link) => {
        if (link.rcv_settle_mode !== 1) return 'mode 0';
        const settled = events(link, 'settled');
        await link.take(1);
        return `mode 1, ${(await settled.next()).name}`;
      }, (error) => error.condition);
    other.close();
    return outcome;
  }],
  ['a selector on a queue', BOTH, 'red0 red2', async (connection) => {
    return selected(connection, await anyQueue(connection, 'rhea.selector'), rhea.filter.selector("colour = 'red'"));
  }],
];

const OF_RABBITMQ = [
  ['a wrong password', RABBITMQ, 'Failed to authenticate: 1', () => {
    return connect({ ...GUEST, password: 'wrong' }).catch((error) => error.message);
  }],
  ['capabilities of the connection', RABBITMQ, 'RabbitMQ,true,true', (connection) => {
    const offered = ['ANONYMOUS-RELAY', 'LINK_PAIR_V1_0'].map((it) => connection.offered_capabilities.includes(it));
    return [connection.properties.product, ...offered];
  }],
  ['statuses of management', RABBITMQ, '404 201 200 409 204 409 204 200 204 200 204 200 404', async (connection) => {
    const request = await management(connection);
    const [queue, exchange] = [name('rhea.managed'), name('rhea.managed.x')];
    const statuses = [];
    const ask = async (...words) => {
      const response = await request(...words);
      statuses.push(response.subject);
      return response.body;
    };
    await ask('GET', `/queues/${queue}`);
    for (const limit of [5, 5, 6]) {
      await ask('PUT', `/queues/${queue}`, { durable: true, arguments: { 'x-max-length': limit } });
    }
    for (const type of ['direct', 'topic']) await ask('PUT', `/exchanges/${exchange}`, { type });
    await ask('POST', '/bindings', { source: exchange, destination_queue: queue, binding_key: 'k', arguments: {} });
    const [{ location }] = await ask('GET', `/bindings?src=${exchange}&dstq=${queue}&key=k`);
    await (await sender(connection, `/exchanges/${exchange}/k`)).deliverAll(...texts('m'));
    await ask('DELETE', location);
    assert.equal((await ask('DELETE', `/queues/${queue}/messages`)).message_count, 1);
    await ask('DELETE', `/exchanges/${exchange}`);
    await ask('DELETE', `/queues/${queue}`);
    await ask('GET', `/queues/${queue}`);
    return statuses.join(' ');
  }],
  ['missing objects', RABBITMQ, 'amqp:not-found,amqp:not-found,amqp:not-found,released', async (connection) => [
    await verdict(sender(connection, '/queues/missing')),
    // RabbitMQ ends the session if credit follows the attach that it refuses.
    await verdict(receiver(connection, '/queues/missing', { credit_window: 0 })),
    await verdict(sender(connection, '/exchanges/missing/key')),
    await (await sender(connection, '/exchanges/amq.direct/unbound')).deliver({ body: 'm' }),
  ]],
  ['a link without a target, and names with escapes', RABBITMQ, 'released,m,,true', async (connection) => {
    const address = await declared(connection, encodeURIComponent('rhea/ü %'));
    const relay = await sender(connection, { target: {} });
    const unroutable = await relay.deliver({ to: '/exchanges/amq.direct/unbound', body: 'lost' });
    await relay.deliverAll({ to: address, body: 'm' });
    const [{ body, message_annotations: annotations }] = await (await receiver(connection, address)).take(1);
    return [unroutable, body, annotations['x-exchange'], annotations['x-routing-key'] === name('rhea/ü %')];
  }],
  ['addresses v1', RABBITMQ, 'declared existing, key subject', async (connection) => {
    const [queue, key] = [name('rhea.v1'), name('rhea.key')];
    await (await sender(connection, `/queue/${queue}`)).deliverAll(...texts('declared'));
    await (await sender(connection, `/amq/queue/${queue}`)).deliverAll(...texts('existing'));
    const queued = await (await receiver(connection, `/amq/queue/${queue}`)).bodies(2);
    const bound = await receiver(connection, `/exchange/amq.topic/${key}`);
    await (await sender(connection, `/topic/${key}`)).deliverAll(...texts('key'));
    await (await sender(connection, '/exchange/amq.topic')).deliverAll({ subject: key, body: 'subject' });
    return `${queued}, ${await bound.bodies(2)}`;
  }],
  ['outcomes in a quorum queue', RABBITMQ, 'true 0 -, false 0 -, false 1 later; m rejected', async (connection) => {
    const dead = await declared(connection, 'rhea.dead');
    const address = await declared(connection, 'rhea.outcomes', {
      'x-queue-type': 'quorum', 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': name('rhea.dead'),
    });
    const seen = await returned(connection, address, (it) => (
      `${it.first_acquirer ?? false} ${it.delivery_count ?? 0} ${it.message_annotations['x-opt-reason'] ?? '-'}`));
    const [letter] = await (await receiver(connection, dead)).take(1);
    return `${seen}; ${letter.body} ${letter.message_annotations['x-first-death-reason']}`;
  }],
  ['a full queue', RABBITMQ, 'accepted,rejected amqp:resource-limit-exceeded', async (connection) => {
    const address = await declared(connection, 'rhea.full', { 'x-max-length': 1, 'x-overflow': 'reject-publish' });
    const link = await sender(connection, address);
    return [await link.deliver({ body: 'fits' }), await link.deliver({ body: 'too many' })];
  }],
  ['a deleted queue ends its links', RABBITMQ, 'amqp:resource-deleted', async (connection) => {
    const address = await declared(connection, 'rhea.deleted');
    const link = await receiver(connection, address);
    await connection.request('DELETE', address);
    return (await link.ended()).condition;
  }],
  ['a filter expression on a classic queue', RABBITMQ, 'red0 red2', async (connection) => {
    const fields = rhea.types.wrap_symbolic_map({ subject: '&p:re' });
    const filter = { properties: rhea.types.wrap_described(fields, 0x173) };
    return selected(connection, await declared(connection, 'rhea.filtered'), filter);
  }],
];

const OF_ACTIVEMQ = [
  ['a name without a prefix is a queue', ACTIVEMQ, 'bare prefixed', async (connection) => {
    const queue = name('rhea.bare');
    await (await sender(connection, queue)).deliverAll(...texts('bare'));
    await (await sender(connection, `queue://${queue}`)).deliverAll(...texts('prefixed'));
    return (await receiver(connection, queue)).bodies(2);
  }],
  ['topics', ACTIVEMQ, 'accepted,m,m', async (connection) => {
    const topic = `topic://${name('rhea')}.news`;
    const link = await sender(connection, topic);
    const unheard = await link.deliver({ body: 'unheard' });
    const subscribers = [await receiver(connection, topic), await receiver(connection, `topic://${name('rhea')}.*`)];
    await link.deliverAll(...texts('m'));
    return [unheard, await subscribers[0].bodies(1), await subscribers[1].bodies(1)];
  }],
  ['outcomes in a JMS queue', ACTIVEMQ, '0, 0, 1; m', async (connection) => {
    const seen = await returned(connection, `queue://${name('rhea.jms')}`, (it) => it.delivery_count ?? 0);
    return `${seen}; ${await (await receiver(connection, 'queue://ActiveMQ.DLQ')).bodies(1)}`;
  }],
  ['a dynamic source', ACTIVEMQ, 'm', async (connection) => {
    const link = await receiver(connection, { dynamic: true });
    await (await sender(connection, { target: {} })).deliverAll({ to: link.source.address, body: 'm' });
    return link.bodies(1);
  }],
];

runSteps(() => connect(GUEST), [...OF_BOTH, ...OF_RABBITMQ, ...OF_ACTIVEMQ]);
