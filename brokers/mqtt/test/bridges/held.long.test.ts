import { recordsAt } from '@robustmq/broker-common/internal/log';
import { StorageError, systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { numbered } from '../../../../test/support/bridge-site.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { startOn } from '../start-broker.ts';
import { bridgeTo, openClient, openHub } from './helpers.ts';

afterEach(closeWorlds);

const [HELD, DEAD] = [
  '.bridge-dead.held-messages-that-the-other-broker-has-refused-as-not-authorized.hub',
  '.bridge-dead.hub',
];
const DENIED = 0x87;
const HOUR_MS = 3_600_000;
const texts = (prefix, count, from = 0) => numbered(count, from).map((n) => prefix + n);

/** `site.answer` decides about payloads that do not begin with `ok`. The bridge's checks take 10 ms, not a second. */
async function open(own = {}, secondMs = 10) {
  const { storage } = (await new World().host()).node;
  const meta = new MemoryMeta();
  const hub = await openHub({
    hasQos2: true,
    connack: () => site.connack,
    onPublish: (text) => (text.startsWith('ok') ? 0 : site.answer(text)),
  });
  let skippedMs = 0;
  const clock = {
    ...systemClock,
    wall: () => systemClock.wall() + skippedMs,
    timer: (ms, run) => systemClock.timer(ms === 1000 ? secondMs : ms, run),
  };
  const bridge = { ...bridgeTo(hub.address, 'out'), maxRestartDelayMs: 20, ...own };
  bridge.topics[0].qos = 2;
  const site = {
    hub,
    storage,
    answer: () => DENIED,
    permit: () => (site.answer = () => 0),
    skip: (ms) => (skippedMs += ms),
    info: () => site.broker.clients.bridges()[0],
    until: (wanted) => expect.poll(site.info).toMatchObject(wanted),
    got: (prefix) => hub.accepted.filter((text) => text.startsWith(prefix)),
    arrives: (prefix, count) => expect.poll(() => site.got(prefix)).toEqual(texts(prefix, count)),
    publish: (...args) => site.client.publish(...args),
    send: (name, text, options) => site.client.client.publishAsync(name, text, { qos: 1, ...options }),
    shard: (name) => storage.shard(storage.topic(name), 0),
    async retried() {
      const before = hub.received('publish').length;
      await expect.poll(() => hub.received('publish').length).toBeGreaterThan(before + 2);
    },
    async values(name) {
      const offsets = numbered((await site.shard(name).offsets()).committed).map(Number);
      const found = await Array.fromAsync(recordsAt(site.shard(name), offsets, { clock, gone() {} }));
      return found.flat().map(({ value }) => `${Buffer.from(value ?? '')}`);
    },
    async remove() {
      await site.broker.close();
      Object.assign(site, await startOn(storage, {}, { meta, clock }));
    },
    async restart(changes = {}) {
      await site.broker?.close();
      Object.assign(site, await startOn(storage, { bridges: [{ ...bridge, ...changes }] }, { meta, clock }));
      site.client = await openClient(site.port);
      await site.until({ state: 'connected' });
    },
  };
  await site.restart();
  return site;
}

describe.each([1, 2])('with QoS %i', (qos) => {
  test('held messages outlast a restart and retention, and each name continues when it is authorized', async () => {
    const site = await open();
    await Promise.all(['a', 'b'].map((name) => site.publish(name, texts(name, 400), qos)));
    await site.publish('ok', texts('ok', 10), qos);
    await site.arrives('ok', 10);
    await site.until({ held: 800, lag: 800, dropped: 0 });
    for (const shard of site.storage.shards(site.storage.topic('mqtt')))
      await shard.trim((await shard.offsets()).committed);
    site.answer = (text) => (text.startsWith('a') ? DENIED : 0);
    await site.arrives('b', 400);
    await site.until({ held: 400 });
    await site.restart();
    expect(site.metric('robust_mqtt_bridge_held')).toBe(400);
    site.permit();
    for (const text of texts('a', 100, 400)) await site.publish('a', text, qos);
    await site.arrives('a', 500);
    await site.until({ held: 0, lag: 0, dropped: 0, skipped: 0 });
    expect(site.hub.accepted).toHaveLength(910);
    await expect.poll(() => site.values(HELD)).toEqual([]);
  });

  test.each([1, 2, 5])('order is kept if the permission returns after %i refusals of a burst', async (count) => {
    const site = await open();
    let refusals = 0;
    site.answer = () => (refusals++ < count ? DENIED : 0);
    await site.publish('a', texts('a', 100), qos);
    await site.arrives('a', 100);
  });

  test('with maxInflight 1, order is kept if only one message of a burst is refused', async () => {
    const site = await open({ maxInflight: 1 });
    let refusals = 0;
    site.answer = (text) => (text === 'a50' && refusals++ === 0 ? DENIED : 0);
    await site.publish('a', texts('a', 100), qos);
    await site.arrives('a', 100);
  });

  test('order is kept if the permission is revoked with a full window, and again while held messages are sent', async () => {
    const site = await open();
    site.answer = () => (site.got('a').length < 50 ? 0 : DENIED);
    await site.publish('a', texts('a', 600), qos);
    await site.until({ held: 550 });
    site.answer = () => (site.got('a').length < 200 ? 0 : DENIED);
    await site.until({ held: 400 });
    await expect
      .poll(() => site.hub.received('publish').filter(({ payload }) => `${payload}` === 'a200').length)
      .toBeGreaterThan(2);
    site.permit();
    await site.arrives('a', 600);
  });

  test('lost connections lose no held message, and repeat none of QoS 2', async () => {
    const site = await open();
    await site.publish('a', texts('a', 200), qos);
    await site.until({ held: 200 });
    const cuts = new Set(['a0', 'a20', 'a150']);
    site.answer = (text) => {
      if (cuts.delete(text)) site.hub.socket.destroy();
      return 0;
    };
    await site.until({ held: 0, lag: 0, dropped: 0, skipped: 0 });
    expect(qos === 2 ? site.got('a') : [...new Set(site.got('a'))]).toEqual(texts('a', 200));
  });

  test('a DISCONNECT with "not authorized" holds the name too', async () => {
    const site = await open();
    site.answer = () => {
      site.hub.send({ cmd: 'disconnect', reasonCode: DENIED });
      return 'close';
    };
    await site.publish('a', texts('a', 20), qos);
    for (const text of texts('ok', 2)) {
      await site.publish('ok', text, qos);
      await expect.poll(() => site.got('ok')).toContain(text);
      await site.retried();
    }
    await site.until({ held: 20, dropped: 0 });
    site.permit();
    await site.arrives('a', 20);
  });
});

test('a broker that closes the connection after each refusal gets the other names, and later all', async () => {
  const site = await open({ maxRestartDelayMs: 50 });
  site.answer = () => {
    site.hub.send({ cmd: 'pubrec', messageId: site.hub.packets.at(-1).messageId, reasonCode: DENIED });
    return 'close';
  };
  const began = performance.now();
  for (const name of ['a', 'b', 'ok']) await site.publish(name, texts(name, 300), 2);
  await site.arrives('ok', 300);
  await site.retried();
  expect(site.hub.received('connect').length).toBeLessThan(6 + (performance.now() - began) / 1000);
  site.permit();
  for (const name of ['a', 'b']) await site.arrives(name, 300);
});

test.each(['puback', 'disconnect'])('names that each end the connection with a %s cost no delay', async (cmd) => {
  const site = await open({ maxRestartDelayMs: 30_000 }, 1000);
  site.answer = () => {
    site.hub.send({ cmd, messageId: site.hub.packets.at(-1).messageId, reasonCode: DENIED });
    return 'close';
  };
  await Promise.all(numbered(80).map((n) => site.publish(`a/${n}`, `a${n}`)));
  await site.publish('ok', 'ok0');
  await site.arrives('ok', 1);
  await site.until({ held: 80, lag: 80, dropped: 0 });
});

test('a permitted name does not wait a whole pause for each other name that ends the connection', async () => {
  const site = await open({ maxRestartDelayMs: 30_000 }, 1);
  site.connack = { sessionPresent: true };
  await site.send('ok', 'ok0', { retain: true });
  let permitted = '';
  site.answer = (text) => {
    if (text === permitted) return 0;
    site.hub.send({ cmd: 'puback', messageId: site.hub.packets.at(-1).messageId, reasonCode: DENIED });
    return 'close';
  };
  for (const n of numbered(100)) await site.publish(`a/${n}`, `a${n}`);
  await site.until({ held: 100 });
  // three whole pauses would take a minute
  permitted = 'a3';
  await expect.poll(() => site.got('a'), { timeout: 30_000 }).toEqual(['a3']);
  const retained = site.got('ok');
  await site.retried();
  expect(site.got('ok'), 'retained messages are not sent again with each retry').toEqual(retained);
});

test('the lag counts a message once when it becomes held', async () => {
  const site = await open({}, 1000);
  site.answer = () => 'ignore';
  await site.publish('a', texts('a', 5));
  await site.until({ lag: 5 });
  site.hub.send({ cmd: 'puback', messageId: site.hub.received('publish')[0].messageId, reasonCode: DENIED });
  await site.until({ held: 5 });
  expect(site.info().lag).toBe(5);
});

test("no bridge's dead-letter topic is taken for a held topic", async () => {
  const { storage } = await open();
  const longestName = HELD.slice('.bridge-dead.'.length).slice(0, 64);
  expect(await storage.createTopic(`.bridge-dead.${longestName}`)).toMatchObject({ internal: false });
});

test('the held topic is internal, and cannot be given a cleanup that loses messages', async () => {
  const site = await open();
  const invalid = { code: 'TOPIC_INVALID' };
  await expect(site.storage.ensureTopic(HELD)).rejects.toMatchObject(invalid);
  await site.publish('a', 'a0');
  await site.until({ held: 1 });
  expect(site.storage.topic(HELD)).toMatchObject({ internal: true, shards: 1 });
  for (const changes of [{ cleanup: 'compact' }, { retention: { ms: 1 } }, { retention: { bytes: 1 } }])
    await expect(site.storage.alterTopic(HELD, changes)).rejects.toMatchObject(invalid);
});

test('the held topic of a removed bridge is deleted after seven days', async () => {
  const site = await open();
  await site.publish('a', 'a0');
  await site.until({ held: 1 });
  for (const days of [6, 2]) {
    await site.remove();
    await site.until({ state: 'removed' });
    expect(await site.values(HELD)).toEqual(['a0']);
    site.skip(days * 24 * HOUR_MS);
  }
  await site.remove();
  await expect.poll(() => site.storage.topic(HELD)).toBeUndefined();
});

test('thousands of held names hold back no other', async () => {
  const site = await open();
  for (const round of numbered(4))
    await Promise.all(numbered(500).map((n) => site.publish(`${round}/${n}`, `a${round}/${n}`)));
  await site.publish('ok', 'ok0');
  await site.arrives('ok', 1);
  await site.until({ held: 2000 });
  site.permit();
  await site.until({ held: 0, dropped: 0 });
  expect(new Set(site.got('a')).size).toBe(2000);
});

test('a message is held for as long as it is refused', async () => {
  const site = await open();
  await site.publish('a', texts('a', 3));
  await site.until({ held: 3 });
  site.skip(90 * 24 * HOUR_MS);
  await site.retried();
  await site.until({ held: 3, deadLetters: 0 });
  site.permit();
  await site.arrives('a', 3);
});

test('with dropRefusedAfterMs each message is held for that long, across a restart', async () => {
  const site = await open({ dropRefusedAfterMs: 4 * HOUR_MS });
  await site.publish('a', texts('old', 3));
  await site.until({ held: 3, lag: 3 });
  site.skip(3 * HOUR_MS);
  await site.restart();
  await site.publish('a', 'a0');
  await site.retried();
  await site.until({ held: 4, deadLetters: 0 });
  site.skip(HOUR_MS);
  await site.until({ held: 1, deadLetters: 3, dropped: 3 });
  expect(await site.values(DEAD)).toEqual(texts('old', 3));
  site.permit();
  await expect.poll(() => site.hub.accepted).toEqual(['a0']);
});

test('with dropRefusedAfterMs, the held log does not grow over three months of refusals', async () => {
  const site = await open({ dropRefusedAfterMs: 24 * HOUR_MS });
  for (let round = 1; round <= 30; round++) {
    await Promise.all([site.publish('a', 'a'), site.publish(`b/${round}`, 'b')]);
    await site.until({ held: 2 });
    site.skip(72 * HOUR_MS);
    await site.until({ held: 0, deadLetters: 2 * round });
  }
  await expect.poll(() => site.values(HELD)).toEqual([]);
});

test('a broker that hangs and then is down for a week causes no dead letter', async () => {
  const site = await open({ dropRefusedAfterMs: 24 * HOUR_MS });
  await site.publish('a', texts('a', 3));
  await site.until({ held: 3 });
  site.answer = vi.fn(() => 'ignore');
  await expect.poll(() => site.answer).toHaveBeenCalled();
  await site.publish('a', 'a3');
  await site.publish('ok', 'ok0');
  await site.arrives('ok', 1);
  site.connack = { reasonCode: 0x88 };
  site.hub.socket.destroy();
  await site.until({ state: 'disconnected' });
  site.skip(168 * HOUR_MS);
  site.permit();
  site.connack = {};
  await site.arrives('a', 4);
});

test('held retained messages keep their flag and properties, and new connections add no copies', async () => {
  const site = await open();
  const properties = { correlationData: Buffer.of(0, 255), contentType: 'text', userProperties: { k: 'v' } };
  await site.send('a', 'a0', { retain: true, properties });
  await site.until({ held: 1 });
  await site.send('a', 'a1', { retain: true, properties, qos: 0 });
  await site.send('z', 'ok', { retain: true });
  await site.until({ held: 2, lag: 2, sent: 1 });
  await site.restart();
  await site.until({ sent: 1 });
  site.permit();
  await site.until({ held: 0 });
  await site.arrives('a', 2);
  expect(site.hub.received('publish').at(-1)).toMatchObject({ topic: 'a', retain: true, properties });
});

test('a held retained message does not replace a newer value of the other broker', async () => {
  const site = await open({ topics: bridgeTo('', 'both').topics });
  await expect.poll(() => site.hub.received('pingreq').length).toBeGreaterThan(1);
  await site.send('a', 'a0', { retain: true });
  await site.until({ held: 1 });
  site.hub.send({ cmd: 'publish', topic: 'a', payload: 'newer', qos: 1, retain: true, messageId: 1 });
  await site.until({ received: 1 });
  await site.retried();
  site.permit();
  await site.arrives('a', 1);
  expect(site.hub.received('publish').at(-1).retain).toBe(false);
});

test('an expired message is not sent, and one of the largest size is held whole', async () => {
  const site = await open();
  await site.send('a', 'expires', { properties: { messageExpiryInterval: 600 } });
  const large = 'a'.repeat(site.storage.topic('mqtt').settings.maxMessageBytes - 200);
  await site.send('a', large);
  await site.until({ held: 2 });
  site.skip(HOUR_MS);
  await site.until({ held: 1 });
  site.permit();
  await expect.poll(() => site.hub.accepted.map(({ length }) => length)).toEqual([large.length]);
  expect(site.metric('robust_messages_expired_total')).toBe(1);
});

test('messages that cannot be stored are retried from the session, in order', async () => {
  const site = await open();
  await site.publish('ok', 'ok0');
  vi.spyOn(site.storage, 'internalTopic').mockRejectedValue(new StorageError('DISK_FULL', 'the disk is full'));
  await site.publish('a', texts('a', 20));
  await site.publish('ok', 'ok1');
  await site.arrives('ok', 2);
  await site.retried();
  site.permit();
  await site.arrives('a', 20);
});

test('deleting the topic discards the held messages, and their name continues', async () => {
  const site = await open();
  await site.publish('a', texts('old', 3));
  await site.until({ held: 3 });
  await site.storage.deleteTopic(HELD);
  await site.until({ held: 0 });
  await site.publish('a', 'a0');
  await site.until({ held: 1 });
  site.permit();
  await expect.poll(() => site.hub.accepted).toEqual(['a0']);
});

test('messages that were held with MQTT 5 are sent with MQTT 3.1.1', async () => {
  const site = await open();
  await site.publish('a', texts('a', 50), 2);
  await site.until({ held: 50, lag: 50 });
  await site.broker.close();
  site.permit();
  await site.restart({ protocolVersion: 'mqttv311' });
  await site.arrives('a', 50);
});
