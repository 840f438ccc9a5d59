import { isStorageError, readHeader, StorageError, viewOf, writeCrc } from '@robustmq/core';
import { expect, it, onTestFinished } from 'vitest';
import { batch, openNode, readAll, shardOf } from './harness.ts';

const LAST_SEQUENCE = 2 ** 31 - 1;
/** The number of batches that a shard remembers per producer. */
const REMEMBERED = 5;

const produced = (sequence, records = 1, epoch = 0) =>
  batch(
    Array.from({ length: records }, (_, i) => `${sequence + i}`),
    { id: 1234, epoch, sequence },
  );
const refusal = (code) => ({ code, outcome: 'none' });

/** A shard's guarantees to idempotent producers. */
const promises = {
  'stores a batch once, and answers a repeat with the first result': async (shard) => {
    const first = await shard.append([produced(0, 3)]);
    await shard.append([produced(3)]);
    for (let i = 0; i < 3; i++)
      expect(await shard.append([produced(0, 3)])).toMatchObject({ ...first, duplicate: true });
    expect(await readAll(shard)).toHaveLength(4);
  },

  'refuses a gap in a sequence, and a producer of an older epoch': async (shard) => {
    await shard.append([produced(0)]);
    await expect(shard.append([produced(2)])).rejects.toMatchObject(refusal('SEQUENCE_GAP'));
    await shard.append([produced(1)]);
    await shard.append([produced(0, 1, 1)]);
    await expect(shard.append([produced(2)])).rejects.toMatchObject(refusal('PRODUCER_FENCED'));
  },

  'counts a sequence on from 2^31 - 1 to 0, also inside a batch': async (shard) => {
    const first = await shard.append([produced(LAST_SEQUENCE - 3, 3)]);
    const second = await shard.append([produced(LAST_SEQUENCE, 4)]);
    expect(second).toMatchObject({ base: first.next, duplicate: false });
    await expect(shard.append([produced(4)])).rejects.toMatchObject(refusal('SEQUENCE_GAP'));
    expect(await shard.append([produced(3)])).toMatchObject({ base: second.next, duplicate: false });
    expect(await shard.append([produced(LAST_SEQUENCE, 4)])).toMatchObject({ ...second, duplicate: true });
  },

  'stores a batch once that comes again while the first is on its way, or whose sender stopped waiting': async (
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

  'refuses a repeat that is too old to be known, and stores nothing of it': async (shard) => {
    for (let i = 0; i <= REMEMBERED; i++) await shard.append([produced(i)]);
    await expect(shard.append([produced(0)])).rejects.toMatchObject(refusal('SEQUENCE_GAP'));
    expect(await shard.append([produced(1)])).toMatchObject({ base: 1, next: 2, duplicate: true });
    expect(await readAll(shard)).toHaveLength(REMEMBERED + 1);
  },
};

async function opened() {
  const node = await openNode();
  onTestFinished(() => node.close());
  return await shardOf(node.storage, 't');
}

it.each(Object.entries(promises))('a shard %s', async (_, keeps) => {
  await keeps(await opened());
});

/** Removes the producer id from a batch. */
function unnumbered(bytes) {
  viewOf(bytes).setBigInt64(43, -1n);
  writeCrc(bytes);
}

const orStored = (shard, isTaken) => (batches, options) => {
  const taken = isTaken(batches[0]);
  return shard.append(batches, options).catch((error) => {
    if (!taken || !isStorageError(error, 'SEQUENCE_GAP')) throw error;
    unnumbered(batches[0]);
    return shard.append(batches, options);
  });
};

// Check that the tests above detect broken implementations.
it.each([
  [
    'stores a repeat again',
    /^stores a batch once, and/,
    (shard) => (batches, options) => {
      unnumbered(batches[0]);
      return shard.append(batches, options);
    },
  ],
  ['takes a gap', /^refuses a gap/, (shard) => orStored(shard, () => true)],
  [
    'knows no sequence behind 2^31 - 1',
    /^counts/,
    (shard) => async (batches, options) => {
      const { baseSequence, lastOffsetDelta } = readHeader(batches[0]);
      if (baseSequence + lastOffsetDelta > LAST_SEQUENCE) throw new StorageError('SEQUENCE_GAP', 'It is over');
      return await shard.append(batches, options);
    },
  ],
  [
    'knows only what has landed',
    /^stores a batch once that/,
    (shard) => {
      const onTheirWay = new Set();
      return async (batches, options) => {
        const { baseSequence } = readHeader(batches[0]);
        if (onTheirWay.has(baseSequence)) unnumbered(batches[0]);
        onTheirWay.add(baseSequence);
        return await shard.append(batches, options).finally(() => onTheirWay.delete(baseSequence));
      };
    },
  ],
  [
    'takes a repeat for new that is older than what it remembers',
    /^refuses a repeat/,
    (shard) => {
      let newest = -1;
      return orStored(shard, (bytes) => {
        const { baseSequence } = readHeader(bytes);
        const isOld = baseSequence < newest;
        newest = Math.max(newest, baseSequence);
        return isOld;
      });
    },
  ],
])('the tests detect a shard that %s', async (_, promise, wrong) => {
  const shard = await opened();
  const [, keeps] = Object.entries(promises).find(([name]) => promise.test(name));
  const broken = { append: wrong(shard), read: shard.read.bind(shard), offsets: shard.offsets.bind(shard) };
  await expect(keeps(broken)).rejects.toThrow();
});
