/** A store whose reads hang delays work on many shards by one timeout. */

import { encodeBatch, silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { queueClaims } from '../../src/queue/queue-claims.ts';
import { ShareSource } from '../../src/queue/share-source.ts';

const OFFSETS = { logStart: 0, lastStable: 1, committed: 1, epoch: 1 };
const EXPIRED = encodeBatch([{ timestamp: 1, key: null, value: Buffer.from('a'), headers: [] }]);
const PAGE = { chunks: [EXPIRED], aborted: [], next: 1, offsets: OFFSETS };

/** The topics `stalled` and `healthy` are on different engines. Each shard has one expired message. */
function openStores(shards: number) {
  const clock = new VirtualClock();
  const recovery = Promise.withResolvers<typeof PAGE>();
  const reads = { stalled: vi.fn(() => recovery.promise), healthy: vi.fn(async () => PAGE) };
  const topics = Object.keys(reads).map((id) => ({
    id,
    name: id,
    shards,
    settings: { engine: id, archive: { to: 'none' }, messageTtlMs: 1 },
  }));
  const all = topics.flatMap((topic) =>
    Array.from({ length: shards }, (_, index) => ({
      topic,
      index,
      offsets: async () => OFFSETS,
      read: reads[topic.id],
    })),
  );
  const storage = {
    topicById: (id) => topics.find((topic) => topic.id === id),
    shard: (topic, index) => all.find((shard) => shard.topic === topic && shard.index === index),
  };
  const after = async (ms, work) => {
    const done = vi.fn();
    void work.then(done);
    for (let step = 0; step <= 20; step++) await clock.advance(step === 0 ? 0 : ms / 20);
    return done.mock.lastCall?.[0];
  };
  return {
    options: { clock, storage, logger: silentLogger },
    all,
    reads,
    after,
    recover: () => recovery.resolve(PAGE),
  };
}

test('queues claim what a stalled store does not return in time, and release expired messages elsewhere', async () => {
  const { options, all, reads, after, recover } = openStores(2);
  await options.clock.advance(1000);
  const needs = all.map(({ topic, index }) => ({ what: 'backlog', topicId: topic.id, shard: index, from: 0 }));
  const kind = queueClaims({ ...options, list: async () => [{ name: 'q', needs: { kind: 'queue', all: needs } }] });
  const questions = all.map(({ topic, index }) => ({ topic, shard: index, before: 1, purpose: 'built-in' }));
  const starts = async () => (await after(2200, kind.claims(questions)))?.map(({ from }) => from);
  expect(await starts()).toEqual([0, 0, 1, 1]);
  expect(await starts()).toEqual([0, 0, 1, 1]);
  expect([reads.stalled.mock.calls.length, reads.healthy.mock.calls.length]).toEqual([1, 2]);
  recover();
  expect(await starts()).toEqual([1, 1, 1, 1]);
  for (const { topic } of all) topic.settings.messageTtlMs = Number.MAX_SAFE_INTEGER / 2;
  expect(await starts()).toEqual([0, 0, 0, 0]);
});

test('a purge waits once for a stalled store, however many shards it has', async () => {
  const { options, after } = openStores(40);
  const figures = [{ shards: [{ topicId: 'stalled', shard: 0 }] }];
  const request = async (_, command) => (command().type === 'figures' ? figures : { removed: 1, next: 0 });
  const source = new ShareSource({ isUsed: true, owner: async () => 1, request }, { ...options, node: { id: 1 } });
  expect(await after(2200, source.purge({ kind: 'share', name: 'q' }, ['stalled']))).toBe(80);
});
