/** A new `BridgeDeadLetters` on the same storage stands for the bridge after a crash or a failover. */
import { recordsAt } from '@robustmq/broker-common/internal/log';
import { fromRecord, TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { StorageError, systemClock } from '@robustmq/core';
import { afterEach, expect, test, vi } from 'vitest';
import { historyOf } from '../../../common/src/queue/dead-letter.ts';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { BridgeDeadLetters } from '../../src/bridges/dead-letters.ts';
import { toMessage } from '../../src/session/message-packets.ts';

afterEach(closeWorlds);

async function open(mappings = []) {
  const { storage } = (await new World().host()).node;
  const source = storage.shard(await storage.createTopic('up'), 0);
  const clock = { ...systemClock, timer: (_ms, run) => systemClock.timer(1, run) };
  const ctx = { storage, clock, instance: 'mqtt' };
  const mapping = new TopicMapping(mappings, 'mqtt');
  const letters = () => storage.shard(storage.topic('.bridge-dead.hub'), 0);
  return {
    letters,
    mapping,
    start() {
      const bridge = new BridgeDeadLetters({
        ctx,
        mapping,
        name: 'hub',
        counters: { deadLetters: { value: 0 } },
        report() {},
      });
      return (text, { offset, retain = false, direction = 'out' }) => {
        const message = toMessage({ topic: 'up', payload: Buffer.from(text), qos: 1, retain, properties: {} }, 'up', 1);
        const place = offset === undefined ? undefined : { shard: source, offset };
        return bridge.keep({ direction, message, why: 'refused', place }, { hasEnded: false });
      };
    },
    async stored() {
      const offsets = [...Array((await letters().offsets()).committed).keys()];
      const pages = await Array.fromAsync(recordsAt(letters(), offsets, { clock, gone() {} }));
      return pages.flat().map(({ value }) => `${Buffer.from(value)}`);
    },
  };
}

test('an outgoing message that is offered again after a crash gets no second dead letter', async () => {
  const { start, stored } = await open();
  const texts = Array.from({ length: 600 }, (_, at) => `${at}`);
  for (const keep of [start(), start()]) await Promise.all(texts.map((text, offset) => keep(text, { offset })));
  const keep = start();
  await keep('0', { offset: 600 });
  await keep('written after a restore', { offset: 0 });
  expect((await stored()).sort()).toEqual([...texts, '0', 'written after a restore'].sort());
});

test('a retained message that is offered on each connection gets no second dead letter after a restart', async () => {
  const { start, stored } = await open();
  await start()('first', { offset: 0, retain: true });
  for (const text of ['first', 'second', 'second']) await start()(text, { retain: true });
  expect(await stored()).toEqual(['first', 'second']);
});

test('an outgoing letter names the topic that has its message, also after a mapping has moved the name', async () => {
  const { start, letters } = await open([{ match: '#', topic: 'elsewhere' }]);
  await start()('first', { offset: 0 });
  const [[letter]] = await Array.fromAsync(recordsAt(letters(), [0], { clock: systemClock, gone() {} }));
  expect(historyOf(letter)).toMatchObject({ topic: 'up', name: 'up' });
});

test('an incoming letter keeps its name while another node has another template for its topic', async () => {
  const { start, letters, mapping } = await open([{ match: '#', topic: 'all' }]);
  const next = new TopicMapping([{ match: 'site/#', topic: 'all', template: 'site/{key}' }], 'mqtt');
  mapping.setPeriods([mapping, next].map(({ current }) => ({ rules: current, starts: {} })));
  await start()('first', { direction: 'in' });
  const [[letter]] = await Array.fromAsync(recordsAt(letters(), [0], { clock: systemClock, gone() {} }));
  // as when it is retried
  const topic = { id: 'id', name: 'all', internal: false };
  expect(fromRecord(topic, letter, mapping.at({ topic, index: 0 }, 0)).message.topic).toBe('up');
});

test('an append that failed after it was stored is not repeated', async () => {
  const { start, stored, letters } = await open();
  const keep = start();
  await keep('first', { offset: 0 });
  const append = letters().append.bind(letters());
  const failing = vi.spyOn(letters(), 'append').mockImplementationOnce(async (...given) => {
    await append(...given);
    throw new StorageError('TIMEOUT', 'no answer');
  });
  await keep('second', { offset: 1 });
  expect(failing).toHaveBeenCalled();
  expect(await stored()).toEqual(['first', 'second']);
});

test('incoming messages with the same content each get a dead letter', async () => {
  const { start, stored } = await open();
  for (const keep of [start(), start()]) await keep('same', { direction: 'in' });
  expect(await stored()).toEqual(['same', 'same']);
});
