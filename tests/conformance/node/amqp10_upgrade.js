// An AMQP 1.0 client at one node of a cluster that is being upgraded.
//
// It prints `served` if the node has passed a durable message, and else the reason of the refusal.
'use strict';

const { connect, receiver, sender } = require('./amqp10');
const { args, assert, run } = require('./scenario');

async function outcomeAt(host) {
  let connection;
  try {
    connection = await connect({ host, username: 'ann', password: 'sesame' });
  } catch (error) {
    // Only a refusal has this property: silence fails the program.
    if (!('condition' in error)) throw error;
    return `refused: ${error.message}`;
  }
  await (await sender(connection, 'upgraded')).deliverAll({ durable: true, body: host });
  assert.equal(await (await receiver(connection, 'upgraded')).bodies(1), host);
  await connection.end();
  return 'served';
}

run(async function connects() {
  console.log(await outcomeAt(args.host));
});
