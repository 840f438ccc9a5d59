import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, it } from 'vitest';
import { batch, readAll } from '../../../../core/test/storage/harness.ts';
import { type StoreKind, YearCluster } from './cluster.ts';
import { HOUR } from './skipping-clock.ts';

const FAILOVER_MS = 8000;

describe.each<StoreKind>(['objects', 'files'])('in a store of %s', (kind) => {
  /** Node 2 has written `keep-me` and `erase-me` into one object. */
  async function start() {
    const cluster = new YearCluster(new SeededRandom(1), { lake: kind });
    const { clock } = cluster;
    await cluster.found(3);
    const [{ storage }, node] = cluster.running;
    const moveHere = async (name: string) => {
      await clock.run(storage.moveShard(storage.topic(name), 0, node.id));
      await clock.advance(FAILOVER_MS);
      expect(cluster.shard(name, 0).process).toBe(node.process);
    };
    const append = (name: string, value: string) => cluster.shard(name, 0).shard.append([batch([value])]);
    for (const name of ['audit', 'visits']) {
      await clock.run(storage.createTopic(name, { overrides: { engine: 'lake' } }));
      await moveHere(name);
    }
    await clock.run(Promise.all([append('audit', 'keep-me'), append('visits', 'erase-me')]));
    return {
      clock,
      storage,
      node,
      moveHere,
      append,
      read: () => clock.run(readAll(cluster.shard('audit', 0).shard)),
      holding: (text: string) =>
        [...cluster.stores.get('lake').bucket.objects.values()].filter(({ bytes }) =>
          Buffer.from(bytes).includes(text),
        ),
      passHours: async (hours: number) => {
        for (let hour = 0; hour < hours; hour++) await clock.skipTo(clock.monotonic() + HOUR);
      },
    };
  }

  it('other nodes erase the objects of a node that stays down', async () => {
    const { clock, storage, node, read, holding, passHours } = await start();
    node.process.kill();
    await clock.advance(FAILOVER_MS);
    await clock.run(storage.deleteTopic('visits'));
    await passHours(24);
    expect(holding('erase-me')).toEqual([]);
    expect(await read()).toEqual(['0:keep-me']);
  });

  it.each([0, 1, 2])('a node that was frozen for hours at call %i of an append writes again', async (calls) => {
    const { clock, storage, node, moveHere, append, read, holding, passHours } = await start();
    Object.assign(node.process, { callsLeft: calls, onLastCall: 'pause' });
    const interrupted = append('audit', 'maybe').then(
      () => true,
      () => false,
    );
    await clock.advance(FAILOVER_MS);
    expect(node.process.isRunning).toBe(false);
    await passHours(6);
    // only the rewritten segment is left, and a file that the node has open is gone
    expect(holding('keep-me')).toHaveLength(1);
    // the append was committed or erased
    expect(holding('maybe').length > 0).toBe((await read()).includes('1:maybe'));
    node.process.resume();
    await clock.advance(FAILOVER_MS);
    const isAcknowledged = await clock.run(interrupted);
    await moveHere('audit');
    await clock.run(append('audit', 'later'));
    expect(node.engines.get('lake').health.status).toBe('ok');
    await passHours(3);
    node.process.kill();
    await clock.advance(FAILOVER_MS);
    const values = (await read()).map((record) => record.split(':')[1]);
    expect(values.filter((value) => isAcknowledged || value !== 'maybe')).toEqual(
      isAcknowledged ? ['keep-me', 'maybe', 'later'] : ['keep-me', 'later'],
    );
    await clock.run(storage.deleteTopic('audit'));
    await passHours(24);
    expect(holding('maybe')).toEqual([]);
  });
});
