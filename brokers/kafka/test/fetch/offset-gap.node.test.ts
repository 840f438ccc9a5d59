import { nextOffset, readHeader } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { batch, openMemoryInstance, openNode, shardOf } from '../../../../core/test/storage/harness.ts';
import { CoreClient } from '../support/core-client.ts';
import { fetchOne } from '../support/requests.ts';

const FETCH = 1;

test('a consumer gets past an offset gap at the end of the log', async () => {
  // the open segment is lost with its node's memory, while the segment before it survives
  const meta = new MemoryMeta();
  const kept = await openMemoryInstance('kept', meta);
  const engines = async () =>
    new Map([
      ['kept', kept],
      ['memory', await openMemoryInstance('memory', meta)],
    ]);
  const before = await openNode({ meta, engines: await engines(), defaults: { engine: 'kept' } });
  await (await shardOf(before.storage, 't')).append([batch(['a', 'b'])]);
  await before.storage.alterTopic('t', { engine: 'memory' });
  await (await shardOf(before.storage, 't')).append([batch(['lost'])]);
  await before.close();
  const { storage } = await openNode({ meta, engines: await engines() });
  const client = new CoreClient({}, { storage });
  onTestFinished(() => {
    client.connection.close('client');
    return storage.close();
  });
  const fetched = async (version: number, isolationLevel = 0) =>
    (await client.call(FETCH, version, fetchOne('t', 2, { isolationLevel }))).responses[0].partitions[0];

  for (const isolationLevel of [0, 1]) {
    const { records, highWatermark } = await fetched(12, isolationLevel);
    expect(highWatermark).toBeGreaterThan(2);
    expect(nextOffset(readHeader(records))).toBe(highWatermark);
  }
  // a client of this version would pass the marker to its application
  expect(await fetched(10)).toMatchObject({ errorCode: 0, records: Buffer.alloc(0) });
});
