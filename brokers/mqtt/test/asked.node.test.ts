import mqttPacket from 'mqtt-packet';
import { expect, test } from 'vitest';
import { startBroker } from './start-broker.ts';
import { connectBytes, Wire } from './wire.ts';

const will = { topic: 'w', payload: 'x', qos: 0, retain: false };

/** By its type: a packet, and what the broker asks about it before it does anything. */
const ASKED = {
  1: [{ cmd: 'connect', clientId: 'b', protocolVersion: 5, will }, ['connect', 'write w']],
  3: [{ cmd: 'publish', topic: 't', payload: 'x', qos: 1, messageId: 1 }, ['write t']],
  8: [{ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: 'f/#', qos: 0 }] }, ['read f/#']],
  // they are about messages and subscriptions that the client was allowed before
  4: [{ cmd: 'puback', messageId: 1 }, []],
  5: [{ cmd: 'pubrec', messageId: 1 }, []],
  6: [{ cmd: 'pubrel', messageId: 1 }, []],
  7: [{ cmd: 'pubcomp', messageId: 1 }, []],
  10: [{ cmd: 'unsubscribe', messageId: 1, unsubscriptions: ['f/#'] }, []],
  // about the connection alone
  12: [{ cmd: 'pingreq' }, []],
  14: [{ cmd: 'disconnect' }, []],
};
const ALL = Array.from({ length: 15 }, (_, i) => i + 1);

test.each(ALL)('a packet of type %i is asked about, needs no permission, or ends the connection', async (type) => {
  const asked = [];
  const authorize = (_, operation, { name }) => {
    asked.push(name === undefined ? operation : `${operation} ${name}`);
    return operation === 'connect';
  };
  const { port } = await startBroker({}, { authorize });
  const wire = new Wire(port);
  if (type !== 1) {
    wire.send(connectBytes(5, 'a'));
    await wire.next();
    asked.length = 0;
  }
  const [packet, expected] = ASKED[type] ?? [undefined, []];
  wire.send(packet ? mqttPacket.generate(packet, { protocolVersion: 5 }) : Buffer.of(type << 4, 0));
  if (packet === undefined) expect(await wire.closes()).toBe(true);
  else {
    wire.send(mqttPacket.generate({ cmd: 'pingreq' }));
    // until the answer to that one
    for (let next = await wire.next(); next !== 'closed' && next[0] >> 4 !== 13; ) next = await wire.next();
  }
  expect(asked).toEqual(expected);
  wire.destroy();
});
