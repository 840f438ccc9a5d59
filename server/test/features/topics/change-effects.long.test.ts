import { encodeBatch } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, test } from 'vitest';
import { command, urlOf, withNode } from '../../support/node-fixture.ts';

const DAY_MS = 86_400_000;

/** The topic gets 20 records of 100 KB with one key, all in its open segment. */
async function fill(node, overrides: object = {}): Promise<void> {
  await node.storage.createTopic('t', { overrides });
  const record = { timestamp: Date.now(), key: Buffer.from('k'), value: Buffer.alloc(100_000) };
  for (let i = 0; i < 20; i++) await node.storage.shard(node.storage.topic('t'), 0).append([encodeBatch([record])]);
}

function effectsOf(overrides: object, settings: object) {
  return withNode({}, async (node) => {
    await fill(node, overrides);
    const response = await fetch(`${urlOf(node)}/api/v1/topics/t/effects`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ settings }),
    });
    return await response.json();
  });
}

const COMPACTED = { cleanup: 'compact', minCompactionLagMs: 365 * DAY_MS };

test.each([
  ['retention.ms', {}, { retention: { ms: '2m' } }],
  ['retention.bytes', {}, { retention: { bytes: '1MiB' } }],
  ['segment.bytes', { retention: { bytes: 2 ** 20 } }, { segment: { bytes: '256KiB' } }],
  ['messageTtlMs', {}, { messageTtlMs: '1h' }],
  ['cleanup', {}, { cleanup: 'compact' }],
  ['cleanup', COMPACTED, { cleanup: 'compact,delete' }],
  ['minCompactionLagMs', COMPACTED, { minCompactionLagMs: null }],
  ['deleteRetentionMs', COMPACTED, { deleteRetentionMs: '1m' }],
])('%s of a topic with %j deletes its records, now or later', async (setting, own, settings) => {
  const effects = await effectsOf(own, settings);
  expect(effects).toMatchObject({ needsConfirmation: true, records: 20, backup: 'no', changes: [{ setting }] });
  expect(effects.warnings).toBeUndefined();
});

test.each([
  [{}, { retention: { ms: '30d' } }],
  [{}, { retention: { bytes: '10MiB' } }],
  [{}, { segment: { bytes: '256KiB' } }],
  [{}, { messageTtlMs: '30d' }],
  [{}, { deleteRetentionMs: '1m' }],
  [COMPACTED, { minCompactionLagMs: '400d', retention: { ms: '1m' } }],
])('a topic with %j loses nothing by %j', async (own, settings) => {
  const effects = await effectsOf(own, settings);
  expect([effects.records, effects.needsConfirmation]).toEqual([0, undefined]);
});

test('a script needs --yes for a change that deletes records, and for no other', () =>
  withNode({}, async (node) => {
    const alter = (flags: string) => command(`topic alter ${flags}`.split(' '), { node });
    const retention = () => node.storage.topic('t').settings.retention.ms;
    await fill(node);
    for (const flags of ['t --retention 2m', 't --retention 2m --json'])
      expect(await alter(flags)).toMatchObject({ code: 1, error: expect.stringMatching(/up to 20 records.*--yes/s) });
    expect(await alter('t --retention 2m --dry-run')).toMatchObject({ code: 0, out: expect.stringContaining('later') });
    expect(retention()).toBe(7 * DAY_MS);
    expect([(await alter('t --retention 30d')).code, retention()]).toEqual([0, 30 * DAY_MS]);
    expect((await alter('t --reset retention.ms')).code).toBe(1);
    expect([(await alter('t --retention 2m --yes')).code, retention()]).toEqual([0, 120_000]);
    await node.storage.createTopic('empty');
    expect((await alter('empty --retention 2m')).code).toBe(0);
  }));

test('a change needs confirmation if a shard does not say what it has', () =>
  withNode({}, async (node) => {
    await fill(node);
    node.storage.shard(node.storage.topic('t'), 0).segments = () => new Promise(() => {});
    const { code, error } = await command(['topic', 'alter', 't', '--retention', '1d'], { node });
    expect([code, error]).toEqual([1, expect.stringContaining('a shard does not answer')]);
  }));

test('writing a retention where none was needs --yes while a durable reader is owed records', () =>
  withNode({}, async (node) => {
    const alter = () => command(['topic', 'alter', 't', '--retention', '30d'], { node });
    await fill(node);
    let from = 15;
    const claims = async () => [{ topicId: node.storage.topic('t').id, shard: 0, reader: 'queue "slow"', from }];
    servicesOf(node.storage).readers.register('test', { claims });
    expect(await alter()).toMatchObject({ code: 1, error: expect.stringMatching(/queue "slow".*up to 5 records/) });
    from = 20;
    expect((await alter()).code).toBe(0);
  }));

test('a change asks the readers without a pause, and names them if they do not answer', () =>
  withNode({}, async (node) => {
    await fill(node);
    const asked = [];
    const claims = (questions) => new Promise(() => asked.push(...questions));
    servicesOf(node.storage).readers.register('test', { claims });
    const { code, error } = await command(['topic', 'alter', 't', '--retention', '30d'], { node });
    expect([code, error]).toEqual([1, expect.stringContaining('durable readers do not answer')]);
    expect(asked).toMatchObject([{ isUrgent: true }]);
  }));
