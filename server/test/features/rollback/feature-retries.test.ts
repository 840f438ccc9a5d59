import { StorageError, silentLogger, systemRandom } from '@robustmq/core';
import { changeUsedFeatures, nodeCodec, readUsedFeatures } from '@robustmq/core/internal';
import { MemoryMeta, VirtualClock } from '@robustmq/core/testing';
import { expect, test, vi } from 'vitest';
import { FeatureFence } from '../../../src/features/rollback/feature-fence.ts';
import { Rollback } from '../../../src/features/rollback/rollback.ts';

const DAY = 86_400_000;
const unavailable = () => new StorageError('META_UNAVAILABLE', 'no leader');
const context = () => ({
  meta: new MemoryMeta(),
  clock: new VirtualClock(),
  random: systemRandom,
  logger: silentLogger,
});

test('a node without a used feature is stopped although Meta fails at first', async () => {
  const options = context();
  const { meta, clock } = options;
  await changeUsedFeatures(options, () => ({ machines: 'a633bc55' }));
  await meta.commit({ id: 'join', puts: [{ key: 'node/9', value: nodeCodec.encode({ session: 's', state: 'up' }) }] });
  const state = async () => nodeCodec.decode((await meta.get('node/9')).value, '').state;
  const commit = vi.spyOn(meta, 'commit').mockRejectedValue(unavailable());
  const fence = await FeatureFence.open(options);
  await fence.watchNodes();
  await clock.advance(60_000);
  expect(await state()).toBe('up');
  commit.mockRestore();
  await clock.advance(5000);
  expect(await state()).toBe('down');
  await fence.close();
});

test('a single node records a feature although Meta fails during the scan', async () => {
  const options = context();
  const { meta, clock } = options;
  const users = [];
  const rollback = new Rollback({
    ...options,
    config: { brokers: [] },
    storage: { topics: () => [], topic: () => undefined },
    access: { users: () => users, rules: () => [] },
    addedEngines: { refresh: async () => ({ instances: [] }) },
    nodes: () => [],
    groups: () => undefined,
  });
  await rollback.start();
  users.push({ name: 'imported', passwordHash: 'x' });
  const get = vi.spyOn(meta, 'get').mockRejectedValue(unavailable());
  rollback.scanSoon();
  await clock.advance(DAY);
  get.mockRestore();
  expect(await readUsedFeatures(meta)).toEqual({});
  await clock.advance(600_000);
  expect(await readUsedFeatures(meta)).toHaveProperty('password-hashes');
  await rollback.close();
});
