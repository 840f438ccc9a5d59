import { encodeBatch, systemClock } from '@robustmq/core';
import { expect, it, onTestFinished, vi } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { CoreClient } from '../support/core-client.ts';
import { fetchOne } from '../support/requests.ts';

const FETCH = 1;
const SHARDS = 200;
const MAX_RESPONSE_BYTES = 8_000_000;

it.each([
  ['memory', 1],
  ['memory', 2_000_000],
  ['its store', 1],
])(
  'a wide fetch from %s with minBytes %i stops when others have used up the response memory',
  async (from, minBytes) => {
    const { storage } = await openNode();
    onTestFinished(() => storage.close());
    const shards = storage.shards(await storage.createTopic('t', { overrides: { shards: SHARDS } }));
    const record = { timestamp: 1, key: null, value: Buffer.alloc(10_000) };
    await Promise.all(shards.map((shard) => shard.append([encodeBatch([record])])));
    // a shard whose `read` was replaced is never read from memory
    if (from === 'its store') for (const shard of shards) vi.spyOn(shard, 'read');
    const client = new CoreClient(
      { settings: { maxResponseBytes: MAX_RESPONSE_BYTES } },
      { storage, clock: systemClock },
    );
    const { output } = client.services;
    const hold = output.hold.bind(output);
    // the others read after this fetch has begun
    vi.spyOn(output, 'hold').mockImplementationOnce((bytes) => hold(bytes + MAX_RESPONSE_BYTES));

    const request = fetchOne('t', 0, { maxBytes: 50_000_000, minBytes, maxWaitMs: 30_000 });
    const [first] = request.topics[0].partitions;
    request.topics[0].partitions = shards.map((_, partition) => ({ ...first, partition }));
    const { partitions } = (await client.call(FETCH, 11, request)).responses[0];

    const bytes = partitions.reduce((sum, { records }) => sum + records.length, 0);
    expect(bytes).toBeGreaterThan(0);
    expect(bytes).toBeLessThan(64 * 1024 + 2 * record.value.length);
    expect(partitions.map(({ errorCode, highWatermark }) => [errorCode, highWatermark])).toEqual(
      shards.map(() => [0, 1]),
    );
  },
);
