import { describe, expect, test, vi } from 'vitest';
import type { Will } from '../../src/codec/packet/connect.ts';
import { ConnectRefused } from '../../src/errors.ts';
import { onStored } from '../../src/handlers/publish.ts';
import { onSubscribed } from '../../src/handlers/subscribe.ts';
import { Transcript } from './transcript.ts';

const will: Will = { topic: 'w', payload: new Uint8Array(0), qos: 1, retain: false, properties: {} };

function connected(version: 3 | 4 | 5, limits = {}, more = {}): Transcript {
  const it = new Transcript(limits).connect(version, more);
  it.takeLines();
  return it;
}

describe('CONNECT', () => {
  test('[MQTT-3.2.0-1] the CONNACK comes first, and includes the limits in MQTT 5', () => {
    expect(new Transcript().connect(5).takeLines()).toEqual([
      '> CONNECT 5 c',
      '= open c',
      '< CONNACK 00 topicAliasMaximum=10 maximumPacketSize=2000000 receiveMaximum=20',
    ]);
    expect(new Transcript().connect(4).takeLines()).toEqual(['> CONNECT 4 c', '= open c', '< CONNACK 00']);
  });

  test('[MQTT-3.2.2-21] session expiry is as requested, or capped at the limit and reported in the CONNACK', () => {
    const five = (sessionExpiry: number): string[] =>
      new Transcript().connect(5, { cleanStart: false, properties: { sessionExpiry } }).takeLines();
    expect(five(3600)[1]).toBe('= open c for 3600 s');
    expect(five(3600).at(-1)).not.toContain('sessionExpiry');
    expect(five(0xffff_ffff)[1]).toBe('= open c for 3600 s');
    expect(five(0xffff_ffff).at(-1)).toContain('sessionExpiry=3600');
    expect(new Transcript().connect(4, { cleanStart: false }).takeLines()[1]).toBe('= open c for 3600 s');
  });

  test('[MQTT-3.2.2-16] a client without an id is assigned one, which MQTT 5 reports in the CONNACK', () => {
    expect(new Transcript().connect(5, { clientId: '' }).takeLines().at(-1)).toContain('assignedClientId=made-1');
    expect(new Transcript().connect(4, { clientId: '' }).takeLines()).toEqual([
      '> CONNECT 4 (no id)',
      '= open made-1',
      '< CONNACK 00',
    ]);
  });

  test('[MQTT-3.1.0-2] a refusing CONNACK is never sent after the first CONNACK', () => {
    const it = connected(5);
    it.session.failed(new ConnectRefused(5, 0x85, 2, 'late'));
    expect(it.takeLines()).toEqual(['< DISCONNECT 85', '= close: late']);
  });

  test('[MQTT-3.2.2-22] a keep alive above the limit, or none, is replaced in MQTT 5', () => {
    for (const [keepAlive, expectedKeepAlive] of [
      [0, 'serverKeepAlive=30'],
      [60, 'serverKeepAlive=30'],
      [20, undefined],
    ]) {
      const it = new Transcript({ maxKeepAliveMs: 30_000 }).connect(5, { keepAlive });
      expect(/serverKeepAlive=\d+/.exec(it.takeLines().at(-1))?.[0]).toBe(expectedKeepAlive);
      expect(it.session.idleTimeoutMs).toBe(1500 * Math.min(keepAlive || 30, 30));
    }
  });

  test('an authentication method is refused', () => {
    const properties = { authenticationMethod: 'x' };
    expect(new Transcript().connect(5, { properties }).takeLines()[1]).toBe('< CONNACK 8c');
  });
});

describe('PUBLISH from the client', () => {
  test('[MQTT-4.6.0-2] is acknowledged when it is stored, and in the order of arrival', () => {
    const it = connected(5);
    it.clientPublishes('a', 1, 11).clientPublishes('b', 1, 12).clientPublishes('c', 0);
    onStored(it.session, 2, 0);
    expect(it.takeLines()).toEqual([
      '> PUBLISH a qos 1 id 11',
      '= publish a qos 1 token 1',
      '> PUBLISH b qos 1 id 12',
      '= publish b qos 1 token 2',
      '> PUBLISH c qos 0',
      '= publish c qos 0 token 0',
    ]);
    onStored(it.session, 1, 0x10);
    expect(it.takeLines()).toEqual(['< PUBACK 11 10', '< PUBACK 12 00']);
  });

  test('that could not be stored gets a reason code in MQTT 5, and in MQTT 3 closes the connection without an acknowledgement', () => {
    const five = connected(5).clientPublishes('a', 1, 1);
    five.takeLines();
    onStored(five.session, 1, 0x97);
    expect(five.takeLines()).toEqual(['< PUBACK 1 97']);
    const four = connected(4).clientPublishes('a', 1, 1);
    four.takeLines();
    onStored(four.session, 1, 0x97);
    expect(four.takeLines()).toEqual(['= close: a message could not be stored, and MQTT 3 has no reason codes']);
  });

  test('of QoS 2 that was refused is not completed even if the client sends PUBREL', () => {
    const it = connected(5).clientPublishes('a', 2, 7).clientPublishes('a', 2, 8);
    for (const token of [1, 2]) onStored(it.session, token, 0x83);
    it.clientPublishes('a', 2, 8);
    onStored(it.session, 3, 0);
    for (const packetId of [7, 8]) it.receive({ type: 'pubrel', packetId, reason: 0 });
    expect(it.takeLines().filter((line) => line.includes('PUBCOMP'))).toEqual(['< PUBCOMP 7 92', '< PUBCOMP 8 00']);
  });

  test('[MQTT-3.3.4-7] above the receive maximum ends the connection', () => {
    const it = connected(5, { receiveMaximum: 2 }).clientPublishes('a', 1, 1).clientPublishes('a', 1, 2);
    it.takeLines();
    expect(it.clientPublishes('a', 1, 3).takeLines().slice(1, 2)).toEqual(['< DISCONNECT 93']);
  });

  test('[MQTT-4.3.3-10, 4.3.3-12] of QoS 2 is stored once, until the client has released its packet id', () => {
    const it = connected(5).clientPublishes('a', 2, 7).clientPublishes('a', 2, 7);
    onStored(it.session, 1, 0);
    it.clientPublishes('a', 2, 7);
    expect(it.takeLines().filter((line) => !line.startsWith('>'))).toEqual([
      '= publish a qos 2 token 1',
      '< PUBREC 7 00',
      '< PUBREC 7 00',
    ]);
    it.receive({ type: 'pubrel', packetId: 7, reason: 0 }).receive({ type: 'pubrel', packetId: 7, reason: 0 });
    it.clientPublishes('b', 2, 7);
    expect(it.takeLines().filter((line) => !line.startsWith('>'))).toEqual([
      '= remember released 7',
      '< PUBCOMP 7 00',
      '< PUBCOMP 7 00',
      '= publish b qos 2 token 2',
    ]);
    onStored(it.session, 2, 0x97);
    it.clientPublishes('b', 2, 7);
    expect(it.takeLines().slice(0, 1)).toEqual(['< PUBREC 7 97']);
    expect(it.takeLines()).toEqual([]);
  });

  test('[MQTT-3.3.2-12] a topic alias resolves to its latest name; an unset or too high alias ends the connection', () => {
    const alias = (topicAlias: number): object => ({ properties: { topicAlias } });
    const it = connected(5).clientPublishes('long/name', 0, 0, alias(3)).clientPublishes('', 0, 0, alias(3));
    it.clientPublishes('other', 0, 0, alias(3)).clientPublishes('', 0, 0, alias(3));
    expect(it.takeLines().filter((line) => line.startsWith('='))).toEqual([
      '= publish long/name qos 0 token 0',
      '= publish long/name qos 0 token 0',
      '= publish other qos 0 token 0',
      '= publish other qos 0 token 0',
    ]);
    expect(it.clientPublishes('', 0, 0, alias(4)).takeLines()[1]).toBe('< DISCONNECT 82');
    expect(connected(5).clientPublishes('a', 0, 0, alias(11)).takeLines()[1]).toBe('< DISCONNECT 94');
  });

  test('to a forbidden or reserved name is dropped', () => {
    for (const topic of ['secret', '$SYS/uptime', '$share/g/x']) {
      const it = connected(5);
      it.forbidden.add('write secret');
      expect(it.clientPublishes(topic, 1, 7).takeLines().slice(1)).toEqual([`= denied ${topic}`, '< PUBACK 7 87']);
      const four = connected(4);
      four.forbidden.add('write secret');
      expect(four.clientPublishes(topic, 1, 7).takeLines().slice(1)).toEqual([`= denied ${topic}`, '< PUBACK 7 00']);
      expect(four.clientPublishes(topic, 2, 8).takeLines().slice(1)).toEqual([`= denied ${topic}`, '< PUBREC 8 00']);
    }
  });
});

describe('SUBSCRIBE', () => {
  const request = { noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;

  test('is granted or refused filter by filter', () => {
    const it = connected(5);
    it.forbidden.add('read secret').add('read a/+');
    it.receive({
      type: 'subscribe',
      packetId: 9,
      identifier: undefined,
      requests: [
        { ...request, filter: 'a/+', qos: 2 },
        { ...request, filter: '$share/g/a', qos: 1 },
        { ...request, filter: '$share/g+/a', qos: 1 },
        { ...request, filter: 'secret', qos: 1 },
        { ...request, filter: 'b', qos: 0 },
      ],
    });
    expect(it.takeLines().slice(1)).toEqual([
      '= subscribe 9 a/+ qos 2, a qos 1 group g, -, -, b qos 0',
      '< SUBACK 9 02 01 8f 87 00',
    ]);
  });
});

describe('PUBLISH to the client', () => {
  test('[MQTT-3.3.4-9] QoS 1 stops at the window and continues with each PUBACK; ids are not reused while in flight', () => {
    const it = connected(5, { maxInflight: 100 }, { properties: { receiveMaximum: 2 } });
    for (const topic of ['a', 'b', 'c', 'd']) it.feed(topic, 1);
    expect(it.takeLines()).toEqual(['< PUBLISH a qos 1 id 1', '< PUBLISH b qos 1 id 2']);
    it.receive({ type: 'puback', packetId: 2, reason: 0 });
    it.receive({ type: 'puback', packetId: 2, reason: 0 }); // a duplicate PUBACK has no effect
    expect(it.takeLines()).toEqual(['> PUBACK 2 00', '< PUBLISH c qos 1 id 3', '= room', '> PUBACK 2 00']);
  });

  test('an MQTT 3 bridge, which cannot set a receive maximum, gets at most 20 QoS 2 messages at a time', () => {
    const it = connected(4, { maxInflight: 100, maxQueuedMessages: 100 }, { isBridge: true });
    for (let at = 0; at < 25; at++) it.feed('a', 2);
    expect(it.takeLines().filter((line) => line.startsWith('< PUBLISH'))).toHaveLength(20);
    it.receive({ type: 'pubrec', packetId: 1, reason: 0 });
    expect(it.takeLines().filter((line) => line.startsWith('< PUBLISH'))).toHaveLength(0);
    it.receive({ type: 'pubcomp', packetId: 1, reason: 0 });
    expect(it.takeLines().filter((line) => line.startsWith('< PUBLISH'))).toHaveLength(1);
  });

  test('waits in a bounded queue while the socket is not writable', () => {
    const it = connected(5);
    it.session.writable(false);
    let taken = 0;
    while (it.feed('a', 0, {}, 500)) taken++;
    expect(taken).toBe(5); // the limit is 5 messages or 4000 bytes
    expect(it.session.queuedBytes).toBeLessThan(4000 + 800);
    expect(it.takeLines()).toEqual([]);
    it.session.writable(true);
    expect(it.takeLines().filter((line) => line.startsWith('<'))).toHaveLength(5);
    expect(it.session.queuedBytes).toBe(0);
  });

  test('[MQTT-3.3.2-5, 3.3.2-6] has its expiry reduced by the time waited, and is not sent once expired', async () => {
    const it = connected(5);
    it.session.writable(false);
    it.feed('short', 1, {}, 1, { expiry: 1 });
    it.feed('long', 1, {}, 1, { expiry: 10 });
    await it.clock.advance(3500);
    it.session.writable(true);
    expect(it.takeLines()).toEqual(['< PUBLISH long qos 1 id 2 messageExpiry=7', '= room']);
  });

  test('[MQTT-3.1.2-24] is not sent if it exceeds the maximum packet size, and does not block later messages', () => {
    const it = connected(5, {}, { properties: { maximumPacketSize: 60 } });
    it.feed('large', 1, {}, 100);
    it.feed('small', 1, {}, 1);
    expect(it.takeLines()).toEqual(['< PUBLISH small qos 1 id 2']);
  });

  test('[MQTT-4.3.3] of QoS 2 has its packet id stored before it is sent, and completes with PUBREC, PUBREL and PUBCOMP', () => {
    const it = connected(5);
    it.feed('a', 2);
    for (const type of ['pubrec', 'pubcomp', 'pubcomp'] as const) it.receive({ type, packetId: 1, reason: 0 });
    expect(it.takeLines()).toEqual([
      '= remember sending 1',
      '< PUBLISH a qos 2 id 1',
      '> PUBREC 1 00',
      '= remember done 1',
      '< PUBREL 1 00',
      '> PUBCOMP 1 00',
      '= remember forgotten 1',
      '= room',
      '> PUBCOMP 1 00',
    ]);
  });

  test('[MQTT-4.3.2] acknowledged as if it were QoS 2 ends the connection', () => {
    for (const type of ['pubrec', 'pubcomp'] as const) {
      const it = connected(5);
      it.feed('a', 1);
      expect(it.receive({ type, packetId: 1, reason: 0 }).takeLines()).toContain('< DISCONNECT 82');
    }
  });
});

describe('closing', () => {
  const disconnect = (reason: number): { type: 'disconnect'; reason: number; properties: object } => ({
    type: 'disconnect',
    reason,
    properties: {},
  });

  test('[MQTT-3.1.2-8, 3.14.4-3] the will is published unless the connection ends with a normal DISCONNECT', () => {
    const ends: [string, (it: Transcript) => void, boolean][] = [
      ['DISCONNECT', (it) => it.receive(disconnect(0)), false],
      ['DISCONNECT with will', (it) => it.receive(disconnect(4)), true],
      ['lost', (it) => it.session.lost('gone'), true],
      ['taken over', (it) => it.session.kick(0x8e, 'again'), true],
      ['an error', (it) => it.clientPublishes('', 0, 0, { properties: { topicAlias: 99 } }), true],
    ];
    for (const [what, end, published] of ends) {
      const it = connected(5, {}, { will });
      end(it);
      expect([what, it.takeLines().some((line) => line.startsWith('= close will w'))]).toEqual([what, published]);
    }
  });

  test('happens once, and nothing is sent afterwards', () => {
    const it = connected(5, {}, { will }).clientPublishes('a', 1, 1);
    it.session.kick(0x8e, 'taken over');
    it.takeLines();
    it.session.lost('the socket closed');
    onStored(it.session, 1, 0);
    onSubscribed(it.session, 1, [0]);
    it.receive({ type: 'pingreq' });
    expect(it.takeLines()).toEqual(['> PINGREQ']);
    expect(it.session.hasRoom()).toBe(false);
  });

  test('[MQTT-3.14.4-1] a session expiry in the DISCONNECT after none in the CONNECT is an error', () => {
    const it = connected(5);
    it.receive({ type: 'disconnect', reason: 0, properties: { sessionExpiry: 5 } });
    expect(it.takeLines()).toContain('< DISCONNECT 82');
  });
});

test.each([
  [{}, true],
  [{ requestProblemInformation: 0 }, false],
  [{ maximumPacketSize: 40 }, false],
])('[MQTT-3.1.2-29, 3.9.2-1] a SUBACK to a client with %o has a reason string: %s', (properties, hasReason) => {
  const it = connected(5, {}, { properties });
  const send = vi.spyOn(it, 'send');
  it.receive({ type: 'subscribe', packetId: 1, user: [['from', 'whenever']], requests: [{ filter: 'a', qos: 0 }] });
  expect(send.mock.calls.map(([packet]) => [packet.codes, 'reason' in packet])).toEqual([[[0x83], hasReason]]);
});

test.each([
  ['[MQTT-3.1.2-25] is too large', 100, {}],
  ['[MQTT-3.3.2-5] has expired', 1, { expiry: 1 }],
])('a message of QoS 2 that %s is not left in the session for the next connection', async (_, size, properties) => {
  const it = connected(5, {}, { properties: { maximumPacketSize: 50 } });
  it.session.writable(false);
  it.feed('a', 2, {}, size, properties);
  await it.clock.advance(2000);
  it.session.writable(true);
  expect(it.takeLines()).toEqual(['= remember sending 1', '= remember forgotten 1', '= room']);
});
