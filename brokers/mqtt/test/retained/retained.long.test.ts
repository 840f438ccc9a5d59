import { KeyIndex } from '@robustmq/broker-common/internal/log';
import { silentLogger, systemClock } from '@robustmq/core';
import { afterEach, describe, expect, it } from 'vitest';
import { closeWorlds, World } from '../../../common/test/state/world.ts';
import { fastClock, RetainedClient } from './retained-world.ts';

afterEach(closeWorlds);

async function open(options) {
  return RetainedClient.open((await new World().host()).node.storage, options);
}

/** Counts the stored keys. */
async function storedKeyCount({ storage }) {
  const shards = storage.shards(await storage.internalTopic('__retained'));
  const index = new KeyIndex(shards, { clock: systemClock, logger: silentLogger });
  await index.caughtUp();
  index.close();
  return index.size;
}

describe('A retained message', () => {
  it('is found by every matching filter until an empty message replaces it', async () => {
    const retained = await open();
    await retained.publish('house/kitchen', '20');
    await retained.publish('house/kitchen', '21');
    await retained.publish('house/kitchen', 'not kept', { retain: false });
    await retained.publish('house/küche/licht', 'an');
    await retained.publish('$own/state', 'up');
    expect(await retained.find()).toEqual({ 'house/kitchen': '21', 'house/küche/licht': 'an' });
    expect(await retained.find('house/+')).toEqual({ 'house/kitchen': '21' });
    expect(await retained.find('house/küche/#')).toEqual({ 'house/küche/licht': 'an' });
    expect(await retained.find('$own/#')).toEqual({ '$own/state': 'up' });
    expect(retained.messages.count).toBe(3);
    await retained.publish('house/kitchen', '');
    expect(await retained.find()).toEqual({ 'house/küche/licht': 'an' });
    expect(retained.messages.count).toBe(2);
    await retained.messages.close();
  });

  it('leaves no key in storage after it is deleted', async () => {
    const retained = await open({ clock: fastClock });
    for (let i = 0; i < 50; i++) await retained.publish(`n/${i}`, 'here');
    await retained.find();
    expect(await storedKeyCount(retained)).toBe(51);
    for (let i = 1; i < 50; i++) await retained.publish(`n/${i}`, '');
    await expect.poll(() => storedKeyCount(retained)).toBe(2);
    expect(await retained.find()).toEqual({ 'n/0': 'here' });
    await retained.messages.close();
  });

  it('is deleted with its topic', async () => {
    const retained = await open({ clock: fastClock, rules: [{ match: 'a/#', topic: 'a', shards: 3 }] });
    for (const name of ['a/1', 'a/2', 'a/3', 'b']) await retained.publish(name, 'here');
    await retained.find();
    await retained.storage.deleteTopic('a');
    expect(await retained.find()).toEqual({ b: 'here' });
    await retained.publish('a/1', 'again');
    expect(await retained.find()).toEqual({ b: 'here', 'a/1': 'again' });
    await expect.poll(() => storedKeyCount(retained)).toBe(4);
    await retained.messages.close();
  });

  it('is the latest one, whichever shard it came from', async () => {
    const rules = [{ match: '#', topic: 'all', shards: 1 }];
    const retained = await open({ clock: fastClock, rules });
    const names = Array.from({ length: 20 }, (_, i) => `n/${i}`);
    const publish = async (value, timestamp) => {
      for (const name of names) await retained.publish(name, value(name), { timestamp });
    };
    const now = Date.now();
    await publish(() => 'old', now);
    await retained.storage.alterTopic('all', { shards: 7 });
    await publish((name) => (name < 'n/15' ? '' : 'new'), now + 1);
    const left = names.filter((name) => name >= 'n/15');
    const expected = Object.fromEntries(left.map((name) => [name, 'new']));
    expect(await retained.find()).toEqual(expected);
    await expect.poll(() => retained.messages.count).toBeLessThanOrEqual(2 * left.length);
    expect(await retained.find()).toEqual(expected);
    await retained.messages.close();
  });

  it('can be as large as the message size limit of its topic allows', async () => {
    const retained = await open();
    await retained.storage.createTopic('mqtt', { overrides: { maxMessageBytes: 4_000_000 } });
    const large = 'x'.repeat(3_900_000);
    for (const name of ['a', 'b']) await retained.publish(name, large);
    await retained.publish('a', 'small');
    const found = await retained.find();
    expect([found.a, found.b === large]).toEqual(['small', true]);
    await retained.messages.close();
  });

  it('is searched for only in records written since the topic began retaining', async () => {
    const retained = await open();
    const day = 86_400_000;
    await retained.storage.createTopic('mqtt');
    // as in a topic copied from another cluster
    await retained.publish('old', 'x', { timestamp: Date.now() - 2 * day, enroll: false });
    await retained.publish('new', 'x');
    expect(await retained.find()).toEqual({ new: 'x' });
    await retained.messages.close();
  });

  it('is refused for a new name at the limit on names, while existing ones can still change', async () => {
    const retained = await open({ maxNames: 100 });
    for (let i = 0; i < 100; i++) await retained.publish(`n/${i}`, 'here');
    await retained.find();
    const refused = expect.objectContaining({ code: 'BACKPRESSURE' });
    await expect(retained.publish('one/more', 'x')).rejects.toEqual(refused);
    await retained.publish('n/1', 'changed');
    await retained.publish('n/2', '');
    // bypass the limit check, as Kafka producers do
    for (let i = 0; i < 50; i++) await retained.publish(`more/${i}`, 'x', { enroll: false });
    const found = await retained.find();
    expect([found['n/1'], found['n/2'], found['n/3']]).toEqual(['changed', undefined, 'here']);
    await retained.messages.close();
  });
});
