import { SeededRandom } from '@robustmq/core/internal/testing';
import { until } from '../../../support/wait.ts';
import { recordsOf } from '../readers.ts';
import { keys, type Transaction, type Writer } from '../writer.ts';
import { withAdmin } from './differences.ts';

const OLD_MS = 30 * 86_400_000;
const COMPACTED = { 'delete.retention.ms': '100', 'segment.ms': '100', 'min.cleanable.dirty.ratio': '0' };
const CONFIGS = [
  {},
  { 'retention.ms': '-1' },
  { 'retention.ms': '-1', 'max.message.bytes': '500000' },
  { 'message.timestamp.type': 'LogAppendTime', 'retention.bytes': '1000000000' },
  { ...COMPACTED, 'cleanup.policy': 'compact' },
  { ...COMPACTED, 'cleanup.policy': 'compact,delete' },
];

export interface DrawnTopic {
  readonly name: string;
  readonly config: Record<string, string>;
  partitions: number;
  open?: Transaction;
}

/** What applications and operators do at a source, drawn from a seed. */
export class Traffic {
  readonly topics: DrawnTopic[] = [];
  readonly history: string[] = [];
  readonly #random: SeededRandom;
  readonly #port: number;
  readonly #writer: Writer;
  readonly #prefix: string;

  constructor(seed: number, port: number, writer: Writer, prefix: string) {
    this.#random = new SeededRandom(seed);
    this.#port = port;
    this.#writer = writer;
    this.#prefix = prefix;
  }

  below(count: number): number {
    return Math.floor(this.#random.next() * count);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)];
  }

  async create(label = `t${this.history.length}`, config = this.pick(CONFIGS)): Promise<DrawnTopic> {
    const topic = { name: this.#prefix + label, config, partitions: 1 + this.below(2) };
    this.history.push(`create ${JSON.stringify(topic)}`);
    await this.#writer.create(topic.name, topic.partitions, config);
    await this.#writer.send(topic.name, keys('first', 4), { timestamp: timestampFor(topic) });
    this.topics.push(topic);
    return topic;
  }

  createCompacted(): Promise<DrawnTopic> {
    return this.create('compacted', this.pick(CONFIGS.slice(-2)));
  }

  /** Nothing that a running mirror could miss. */
  async run(steps: number): Promise<void> {
    const writer = this.#writer;
    for (let step = 0; step < steps; step++) {
      const topic = this.pick(this.topics);
      const { name } = topic;
      const some = keys(`k${this.below(3)}`, 1 + this.below(5));
      const options = { timestamp: timestampFor(topic), codec: this.pick(['none', 'gzip', 'snappy', 'lz4', 'zstd']) };
      const action = this.pick([
        'send',
        'send',
        'send',
        'transact',
        'transact',
        'transact',
        'commit',
        'commit',
        'grow',
        'create',
      ]);
      this.history.push(`${action} ${name}`);
      if (action === 'send') await writer.send(name, some, { ...options, partition: this.below(topic.partitions) });
      else if (action === 'commit') await writer.commit(this.#prefix, name, this.below((await writer.endOf(name)) + 1));
      else if (action === 'grow') await writer.grow(name, ++topic.partitions);
      else if (action === 'create' && this.topics.length < 5) await this.create();
      else if (topic.open) await this.endTransaction(topic);
      else {
        topic.open = await writer.begin(name, 'job');
        await topic.open.send(some, options);
      }
    }
  }

  async endTransaction(topic: DrawnTopic, how = this.pick(['commit', 'abort'])): Promise<void> {
    if (topic.open === undefined) return;
    const end = await this.#writer.endOf(topic.name);
    await topic.open.end(how);
    topic.open = undefined;
    await until('the marker', async () => (await this.#writer.endOf(topic.name)) > end);
  }

  /** Deletes keys of a compacted topic and waits until their tombstones are gone, or else the oldest records. */
  async deleteRecords(topic: DrawnTopic, { includingNew = false } = {}): Promise<void> {
    const { name, config } = topic;
    this.history.push(`delete records of ${name}`);
    await this.endTransaction(topic);
    if (config['cleanup.policy'] === undefined) {
      if (includingNew) await this.#writer.send(name, keys('unread', 3));
      return this.#writer.deleteBefore(name, (await this.#writer.endOf(name)) - this.below(3));
    }
    await this.#writer.send(name, ['first-1'], { isTombstone: true });
    let rounds = 0;
    await until('compaction', async () => {
      await this.#writer.send(name, keys(`busy${rounds++}`, 5));
      return !(await recordsOf(this.#port, name)).some((line) => line.includes('first-1'));
    });
  }

  async deleteTopic(topic: DrawnTopic): Promise<void> {
    this.history.push(`delete ${topic.name}`);
    await this.endTransaction(topic);
    this.topics.splice(this.topics.indexOf(topic), 1);
    await withAdmin(this.#port, async (admin) => {
      await admin.deleteTopics({ topics: [topic.name], timeout: 60_000 });
      await until('the deletion', async () => !(await admin.listTopics()).includes(topic.name));
    });
    // with ZooKeeper, the name is taken for a little longer
    const request = { topics: [{ name: topic.name, numPartitions: 1, replicationFactor: 1 }], validateOnly: true };
    await until('a free name', () =>
      this.#writer.call('CreateTopics', { ...request, timeoutMs: 60_000 }).then(() => true),
    );
  }
}

function timestampFor({ config }: DrawnTopic): number {
  return Date.now() - (config['retention.ms'] === '-1' ? OLD_MS : 0);
}
