import { expect, test } from 'vitest';
import { openWorld } from '../../../../tables/test/world.ts';
import { holdTopicChanges } from '../../../src/features/tables/start-tables.ts';

const OPENED = { opening: Promise.resolve(), signal: new AbortController().signal };

async function startingNode() {
  const world = await openWorld();
  await world.create('t');
  await world.append('t', ['a']);
  return { ...world, hold: () => holdTopicChanges(world, world.storage) };
}

test('a deletion on a starting node waits for the tables, so that the table catches up', async () => {
  const { storage, clock, store, start, hold } = await startingNode();
  const release = hold();
  const deleting = storage.deleteTopic('t');
  await clock.advance(5000);
  await start();
  release(OPENED);
  await Promise.all([deleting, clock.advance(2000)]);
  expect([storage.topic('t'), store.values('t')]).toEqual([undefined, ['a']]);
});

test('a node whose start is stuck refuses to delete a topic that has a table, and still creates topics', async () => {
  const { storage, clock, hold } = await startingNode();
  hold();
  await storage.createTopic('other');
  await Promise.all([expect(storage.deleteTopic('t')).rejects.toThrow('still starting'), clock.advance(21_000)]);
  expect(storage.topic('t')).toBeDefined();
});

test('a node that cannot open the tables refuses to delete a topic that has one', async () => {
  const { storage, clock, hold } = await startingNode();
  hold()({ ...OPENED, opening: new Promise(() => {}) });
  await Promise.all([expect(storage.deleteTopic('t')).rejects.toThrow('cannot open'), clock.advance(21_000)]);
  expect(storage.topic('t')).toBeDefined();
});

test("a creation on a starting node closes the kept table's folder first", async () => {
  const { storage, clock, store, start, hold } = await startingNode();
  const before = await start();
  await clock.advance(2000);
  await storage.deleteTopic('t');
  await before.close();
  const release = hold();
  const creating = storage.createTopic('t').then(() => store.metadata('t'));
  await clock.advance(5000);
  await start();
  release(OPENED);
  expect((await Promise.all([creating, clock.advance(2000)]))[0]).toBeUndefined();
});
