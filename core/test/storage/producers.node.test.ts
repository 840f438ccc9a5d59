import { isStorageError, readHeader, StorageError } from '@robustmq/core';
import { viewOf, writeCrc } from '@robustmq/core/internal/batch';
import { expect, it, onTestFinished } from 'vitest';
import { batch, openNode, readAll, shardOf } from './harness.ts';

const LAST_SEQUENCE = 2 ** 31 - 1;
/** The number of batches that a shard remembers per producer. */
const REMEMBERED_BATCHES = 5;

const produced = (sequence, records = 1, epoch = 0) =>
  batch(
    Array.from({ length: records }, (_, i) => `${sequence + i}`),
    { id: 1234, epoch, sequence },
  );
const refusal = (code) => ({ code, outcome: 'none' });

/** A shard's guarantees to idempotent producers. */
const guarantees = {
  'stores a batch once, and answers a duplicate with the original result': async (shard) => {
    const first = await shard.append([produced(0, 3)]);
    await shard.append([produced(3)]);
    for (let i = 0; i < 3; i++)
      expect(await shard.append([produced(0, 3)])).toMatchObject({ ...first, duplicate: true });
    expect(await readAll(shard)).toHaveLength(4);
  },

  'refuses a gap in the sequence, and a producer with an older epoch': async (shard) => {
    await shard.append([produced(0)]);
    await expect(shard.append([produced(2)])).rejects.toMatchObject(refusal('SEQUENCE_GAP'));
    await shard.append([produced(1)]);
    await shard.append([produced(0, 1, 1)]);
    await expect(shard.append([produced(2)])).rejects.toMatchObject(refusal('PRODUCER_FENCED'));
  },

  'counts sequence numbers with wraparound from 2^31 - 1 to 0, even inside a batch': async (shard) => {
    const first = await shard.append([produced(LAST_SEQUENCE - 3, 3)]);
    const second = await shard.append([produced(LAST_SEQUENCE, 4)]);
    expect(second).toMatchObject({ base: first.next, duplicate: false });
    await expect(shard.append([produced(4)])).rejects.toMatchObject(refusal('SEQUENCE_GAP'));
    expect(await shard.append([produced(3)])).toMatchObject({ base: second.next, duplicate: false });
    expect(await shard.append([produced(LAST_SEQUENCE, 4)])).toMatchObject({ ...second, duplicate: true });
  },

  'stores a batch once that is resent while the original is in flight, or after its sender stopped waiting': async (
    shard,
  ) => {
    const both = await Promise.all([shard.append([produced(0, 2)]), shard.append([produced(0, 2)])]);
    expect(both).toMatchObject([
      { base: 0, next: 2, duplicate: false },
      { base: 0, next: 2, duplicate: true },
    ]);
    const stops = new AbortController();
    const stopped = shard.append([produced(2)], { signal: stops.signal }).catch(() => {});
    stops.abort();
    expect(await shard.append([produced(2)])).toMatchObject({ base: 2, next: 3 });
    await stopped;
    expect(await readAll(shard)).toHaveLength(3);
  },

  'refuses a repeat that is too old to be remembered, and does not store it': async (shard) => {
    for (let i = 0; i <= REMEMBERED_BATCHES; i++) await shard.append([produced(i)]);
    await expect(shard.append([produced(0)])).rejects.toMatchObject(refusal('SEQUENCE_GAP'));
    expect(await shard.append([produced(1)])).toMatchObject({ base: 1, next: 2, duplicate: true });
    expect(await readAll(shard)).toHaveLength(REMEMBERED_BATCHES + 1);
  },
};

async function openShard() {
  const node = await openNode();
  onTestFinished(() => node.close());
  return await shardOf(node.storage, 't');
}

it.each(Object.entries(guarantees))('a shard %s', async (_, checkGuarantee) => {
  await checkGuarantee(await openShard());
});

/** Removes the producer id from a batch. */
function clearProducerId(bytes) {
  viewOf(bytes).setBigInt64(43, -1n);
  writeCrc(bytes);
}

const acceptingGaps = (shard, shouldAccept) => (batches, options) => {
  const taken = shouldAccept(batches[0]);
  return shard.append(batches, options).catch((error) => {
    if (!taken || !isStorageError(error, 'SEQUENCE_GAP')) throw error;
    clearProducerId(batches[0]);
    return shard.append(batches, options);
  });
};

// Check that the tests above detect broken implementations.
it.each([
  [
    'stores a duplicate',
    /^stores a batch once, and/,
    (shard) => (batches, options) => {
      clearProducerId(batches[0]);
      return shard.append(batches, options);
    },
  ],
  ['accepts a sequence gap', /^refuses a gap/, (shard) => acceptingGaps(shard, () => true)],
  [
    'does not wrap sequence numbers after 2^31 - 1',
    /^counts/,
    (shard) => async (batches, options) => {
      const { baseSequence, lastOffsetDelta } = readHeader(batches[0]);
      if (baseSequence + lastOffsetDelta > LAST_SEQUENCE) throw new StorageError('SEQUENCE_GAP', 'It is over');
      return await shard.append(batches, options);
    },
  ],
  [
    'does not deduplicate in-flight batches',
    /^stores a batch once that/,
    (shard) => {
      const inFlight = new Set();
      return async (batches, options) => {
        const { baseSequence } = readHeader(batches[0]);
        if (inFlight.has(baseSequence)) clearProducerId(batches[0]);
        inFlight.add(baseSequence);
        return await shard.append(batches, options).finally(() => inFlight.delete(baseSequence));
      };
    },
  ],
  [
    'treats a duplicate older than the remembered batches as new',
    /^refuses a repeat/,
    (shard) => {
      let newest = -1;
      return acceptingGaps(shard, (bytes) => {
        const { baseSequence } = readHeader(bytes);
        const isOld = baseSequence < newest;
        newest = Math.max(newest, baseSequence);
        return isOld;
      });
    },
  ],
])('the tests detect a shard that %s', async (_, guaranteePattern, brokenAppend) => {
  const shard = await openShard();
  const [, checkGuarantee] = Object.entries(guarantees).find(([name]) => guaranteePattern.test(name));
  const broken = { append: brokenAppend(shard), read: shard.read.bind(shard), offsets: shard.offsets.bind(shard) };
  await expect(checkGuarantee(broken)).rejects.toThrow();
});
