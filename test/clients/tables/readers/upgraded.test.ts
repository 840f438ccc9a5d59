import { describe, expect, test } from 'vitest';
import { requireRelease } from '../../../packaging/upgrade/release.ts';
import { BIN } from '../../../support/server-process.ts';
import { until } from '../../../support/wait.ts';
import { registerShape } from './formats.ts';
import { Readers, WAYS } from './readers.ts';

const SHARDS = [2, 129];

describe.each(['a633bc55', 'c070b21f'])('a typed table of %s', (release) => {
  const readers = new Readers({ bin: requireRelease(release) });

  test('is repaired without new records, and keeps its snapshots', async () => {
    const { site } = readers;
    const write = await registerShape(site, 't', 'AVRO', { kind: 'struct', fields: [[1, 'int']] });
    await site.createTopic('t', { shards: 130, valueSchema: 't-value' });
    for (const [at, shard] of SHARDS.entries()) {
      await site.produce('t', [
        { ...write({ f1: shard }), shard },
        { value: null, shard },
      ]);
      await site.published('t', 2 * (at + 1));
    }
    const table = await site.addressOf('t');
    const rows = SHARDS.flatMap((shard) => [
      { shard, offset: 0, data: { f1: shard } },
      { shard, offset: 1, value: null },
    ]);
    const { snapshots } = (await site.load('t')).metadata;

    await site.nodes.node(1).kill();
    site.nodes.install(1, BIN);
    await site.nodes.start(1);
    await until('the repair', async () => (await site.load('t')).metadata.location === `file://${table.location}`);
    await readers.settled('t', 4);

    for (const [reader, ways] of Object.entries(WAYS))
      for (const way of ways)
        expect(await readers.scan(reader, way, table, [[]]), `${reader}, ${way}`).toMatchObject([rows]);
    const expected = snapshots.map(({ 'snapshot-id': id, summary }) => {
      const count = Number(summary['total-records']);
      return [id, count, Math.min(count, 2), Math.max(count - 2, 0)];
    });
    for (const planned of await readers.plannedRows('t', SHARDS))
      expect(planned.slice(0, expected.length)).toEqual(expected);
  });
});
