import { expect } from 'vitest';
import { until } from '../../support/wait.ts';
import { type Isolation, positionsOf, recordsOf } from './readers.ts';
import { keys, Writer } from './writer.ts';

const KINDS = ['plain', 'trimmed', 'transactions', 'compacted', 'open', 'churning'] as const;
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
const COMPACTED = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' };
const HOUR_MS = 3_600_000;

/**
 * Logs at a source that ordinary appends cannot reproduce, and a group with positions in them. `compacted` has holes
 * that no longer change, whereas `churning` is compacted while it is copied.
 */
export class Logs {
  /** The prefix of the topics, and the name of the group. */
  readonly name: string;
  readonly topics: readonly string[];
  readonly #port: number;
  #round = 0;

  constructor(port: number, name: string) {
    this.#port = port;
    this.name = name;
    this.topics = KINDS.map((kind) => `${name}.${kind}`);
  }

  async create(): Promise<void> {
    using writer = await Writer.open(this.#port);
    const [plain, trimmed, transactions, compacted, open, churning] = this.topics;
    await writer.create(plain, 3);
    await writer.create(transactions);
    await writer.create(churning, 1, { ...COMPACTED, 'segment.ms': '3000' });

    await writer.create(trimmed, 1, { 'message.timestamp.type': 'LogAppendTime' });
    for (const count of [500, 50, 50]) await writer.send(trimmed, keys('old', count));
    await writer.deleteBefore(trimmed, 525);

    await writer.create(open);
    await writer.send(open, keys('before', 5));
    await (await writer.begin(open, 'stuck')).send(keys('undecided', 5));

    await writer.create(compacted, 1, { ...COMPACTED, 'segment.ms': `${HOUR_MS}` });
    const spanning = await writer.begin(compacted, 'spanning');
    await spanning.send(['spans-the-holes'], { timestamp: Date.now() - 2 * HOUR_MS });
    for (let batch = 0; batch < 20; batch++) {
      const kept = keys(`kept-${batch}`, batch % 2);
      const options = { timestamp: Date.now() - 2 * HOUR_MS, codec: CODECS[batch % CODECS.length] };
      await writer.send(compacted, ['first', ...kept, 'last'], options);
    }
    await spanning.end('commit');
    await writer.send(compacted, ['rolls-the-segment']);
    await until('compaction at the source', async () => (await recordsOf(this.#port, compacted)).length === 14);
    await this.write();
  }

  /** Adds records to every log, and moves the group. */
  async write(): Promise<void> {
    using writer = await Writer.open(this.#port);
    const [plain, trimmed, transactions, compacted, open, churning] = this.topics;
    const round = this.#round++;
    const fresh = keys(`round-${round}`, 10);
    const [one, other] = [await writer.begin(transactions, 'one'), await writer.begin(transactions, 'other')];
    for (const producer of [one, other, one]) await producer.send(fresh);
    await one.end(round % 2 === 0 ? 'abort' : 'commit');
    await other.send(fresh);
    await other.end(round % 3 === 1 ? 'abort' : 'commit');
    const codec = CODECS[round % CODECS.length];
    for (const partition of [1, 2]) await writer.send(plain, fresh, { partition, codec });
    await writer.send(churning, [`often-${round % 3}`, `once-${round}`, 'always'], { codec });
    for (const topic of [plain, trimmed, compacted, open])
      await writer.commit(this.name, topic, (await writer.send(topic, fresh, { codec })) + 3);
  }

  /** Waits until the copy has the same records and positions. */
  async expectCopyAt(port: number): Promise<void> {
    for (const topic of this.topics)
      for (const isolation of ['uncommitted', 'committed'] as const)
        await untilEqual(`${topic}, ${isolation}`, this.#port, port, (side) => contentOf(side, topic, isolation));
    await untilEqual(`the group ${this.name}`, this.#port, port, (side) => positionsOf(side, this.name));
  }

  /** A promotion refuses while the transaction is open. */
  async abortOpen(): Promise<void> {
    using writer = await Writer.open(this.#port);
    const topic = `${this.name}.open`;
    const end = await writer.endOf(topic);
    await writer.call(
      'InitProducerId',
      { transactionalId: `${topic}-stuck`, transactionTimeoutMs: 60_000 },
      { version: 2 },
    );
    await until('the abort marker', async () => (await writer.endOf(topic)) > end);
  }

  /** A promotion leaves nothing to wait for. */
  async expectPromotedAt(port: number): Promise<void> {
    for (const topic of this.topics) {
      const all = await contentOf(this.#port, topic, 'uncommitted');
      const committed = await contentOf(this.#port, topic, 'committed');
      expect(committed, topic).not.toEqual([]);
      expect(await contentOf(port, topic, 'uncommitted'), topic).toEqual(all);
      expect(await contentOf(port, topic, 'committed'), topic).toEqual(committed);
    }
    expect(await positionsOf(port, this.name)).toEqual(await positionsOf(this.#port, this.name));
  }
}

export function untilEqual(
  what: string,
  source: number,
  copy: number,
  read: (port: number) => Promise<string[]>,
): Promise<void> {
  return until(`a copy of ${what}`, async () => {
    const [theirs, ours] = await Promise.all([read(source), read(copy)]);
    const at = [...theirs, undefined].findIndex((line, i) => line !== ours[i]);
    return (at < 0 && ours.length > 0) || `line ${at} is ${ours[at]}, but ${theirs[at]} at the source`;
  });
}

/** Each side compacts in its own time, so only the last record of each key of `churning` must be equal. */
async function contentOf(port: number, topic: string, isolation: Isolation): Promise<string[]> {
  const lines = await recordsOf(port, topic, isolation);
  if (!topic.endsWith('.churning')) return lines;
  return [...new Map(lines.map((line) => [line.split(' ')[4], line])).values()].sort();
}
