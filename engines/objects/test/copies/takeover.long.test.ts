import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { consume } from '../../../../core/test/storage/consume.ts';
import { HOUR, MINUTE } from '../year/skipping-clock.ts';
import { Installation } from './installation.ts';

const storageOf = (site) => site.running[0].storage;
const create = (site, name, more = {}) =>
  site.clock.run(storageOf(site).createTopic(name, { overrides: { engine: 'warm', ...more } }));

function write(site, name, text) {
  const key = Buffer.from(text);
  return site.clock.run(site.shard(name, 0).shard.append([encodeBatch([{ timestamp: 1, key, value: key }])]));
}

async function read(site, name) {
  const { shard } = site.shard(name, 0);
  return [...(await site.clock.run(shard.offsets().then(({ logStart }) => consume(shard, logStart)))).newest.keys()];
}

async function skip({ clock }, hours) {
  for (let hour = 0; hour < hours; hour++) await clock.skipTo(clock.monotonic() + HOUR);
}

async function takeOver(site, from) {
  from.kill();
  onTestFinished(() => site.kill());
  await site.boot(site.clock.wall() + 1);
  await site.pass(MINUTE);
}

describe.each(['objects', 'files'])('in a store of %s', (kind) => {
  async function open() {
    const site = new Installation(new SeededRandom(1), { warm: kind });
    await site.format();
    await site.boot();
    return site;
  }

  test.each([false, true])('open segments survive a takeover (given back: %s)', async (isGivenBack) => {
    const original = await open();
    for (const name of ['used', 'empty']) await create(original, name);
    await write(original, 'used', 'before');
    const backup = await original.copy();
    await create(original, 'newer');
    const told = { used: ['before', 'after'], empty: ['after'], newer: ['after'] };
    for (const name of Object.keys(told)) await write(original, name, 'after');
    await original.pass(2 * MINUTE);
    await takeOver(backup, original);
    for (const name of Object.keys(told)) await write(backup, name, 'last');
    if (isGivenBack) await takeOver(original, backup);
    const site = isGivenBack ? original : backup;
    await skip(site, 30);
    for (const [name, keys] of Object.entries(told)) expect(await read(site, name), name).toEqual([...keys, 'last']);
  });

  test('a takeover applies no retention to a topic that became compacted', async () => {
    const original = await open();
    await create(original, 't', { retention: { ms: HOUR } });
    await write(original, 't', 'before');
    const backup = await original.copy();
    await original.clock.run(storageOf(original).alterTopic('t', { cleanup: 'compact' }));
    await skip(original, 2);
    await takeOver(backup, original);
    await skip(backup, 2);
    expect(await read(backup, 't')).toEqual(['before']);
  });

  test('a topic comes back that a copy on another host has deleted while the original was down', async () => {
    const original = await open();
    await create(original, 't');
    await write(original, 't', 'kept');
    original.kill();
    const copy = Object.assign(await original.copy(), { host: 'two' });
    await copy.boot();
    await copy.pass(MINUTE);
    await copy.clock.run(storageOf(copy).deleteTopic('t'));
    await skip(copy, 4);
    await takeOver(original, copy);
    expect(await read(original, 't')).toEqual(['kept']);
  });

  test('a backup keeps its local copy of records that the original has erased from the archive', async () => {
    const original = await open();
    await create(original, 't', { engine: 'hot', archive: { to: 'warm', after: HOUR, keepLocal: 10 * HOUR } });
    await write(original, 't', 'kept');
    await skip(original, 4);
    const backup = await original.copy();
    await original.clock.run(original.shard('t', 0).shard.trim(1));
    await skip(original, 30);
    await takeOver(backup, original);
    await skip(backup, 3);
    expect(await read(backup, 't')).toEqual(['kept']);
  });

  test('records that a regretted takeover has deleted come back', async () => {
    const original = await open();
    await create(original, 't');
    await write(original, 't', 'sealed');
    await original.clock.run(original.shard('t', 0).shard.log.rollNow());
    await write(original, 't', 'open');
    const backup = await original.copy();
    await original.pass(2 * MINUTE);
    await takeOver(backup, original);
    const { base } = await write(backup, 't', 'last');
    await backup.clock.run(backup.shard('t', 0).shard.trim(base));
    await skip(backup, 3);
    await takeOver(original, backup);
    await skip(original, 30);
    expect(await read(original, 't')).toEqual(['sealed', 'open', 'last']);
  });
});
