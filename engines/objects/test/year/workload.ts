/** The topics of the simulated year, and what clients and operators do to them. The load is the same every week. */
import { type Ledger, ShardLedger } from './ledger.ts';
import { DAY, HOUR, MINUTE } from './skipping-clock.ts';

/** The nodes are awake this often. */
export const STEP_MS = HOUR;
const RECORD_BYTES = 2000;
const KEYS = 20;

const TIERED = { archive: { to: 'warm', tiers: [{ to: 'cold', after: 2 * DAY }] } };

/** `everyMs` is the mean time between two batches of a shard. Settings that are not named have their defaults. */
const TOPICS = [
  { name: 'busy', everyMs: HOUR, records: 8, overrides: { engine: 'warm', shards: 2 } },
  { name: 'busy-tiered', everyMs: 2 * HOUR, records: 32, overrides: TIERED },
  { name: 'short', everyMs: 6 * HOUR, overrides: { engine: 'cold', retention: { ms: HOUR } } },
  { name: 'trickle', everyMs: 12 * HOUR, isIdempotent: true, overrides: { ...TIERED, shards: 3 } },
  { name: 'rounds', everyMs: 3 * HOUR, overrides: { shards: 2, archive: { ...TIERED.archive, within: MINUTE } } },
  { name: 'forever', everyMs: 8 * HOUR, records: 1, overrides: { ...TIERED, retention: { ms: -1 } } },
  { name: 'changing', everyMs: 8 * HOUR, overrides: TIERED },
  { name: 'idle', everyMs: 8 * DAY, isIdempotent: true, overrides: { engine: 'warm', shards: 2 } },
  { name: 'idle-tiered', everyMs: 8 * DAY, isIdempotent: true, overrides: { ...TIERED, shards: 2 } },
  { name: 'compacted', everyMs: 3 * HOUR, overrides: { engine: 'cold', cleanup: 'compact' } },
  { name: 'compacted-tiered', everyMs: 12 * HOUR, overrides: { ...TIERED, cleanup: 'compact' } },
  {
    name: 'compacted-rounds',
    everyMs: 8 * HOUR,
    overrides: { cleanup: 'compact', archive: { to: 'warm', within: MINUTE } },
  },
  // these are deleted and created again
  { name: 'scratch', everyMs: 4 * HOUR, livesMs: 3 * DAY, overrides: { engine: 'warm' } },
  { name: 'scratch-tiered', everyMs: 8 * HOUR, livesMs: 5 * DAY, overrides: TIERED },
];
const TRIMMED = ['busy', 'trickle', 'idle', 'idle-tiered', 'changing'];
/** Only with snapshots, so that mistakes hit the remaining engines and tiers too. */
export const FOR_MISTAKES = [
  { name: 'scratch-hot', everyMs: 4 * HOUR, livesMs: 5 * DAY, overrides: {} },
  { name: 'scratch-cold', everyMs: 8 * HOUR, livesMs: 5 * DAY, overrides: { engine: 'cold' } },
  {
    name: 'scratch-rounds',
    everyMs: 8 * HOUR,
    livesMs: 5 * DAY,
    overrides: { archive: { to: 'warm', within: MINUTE } },
  },
];
const TRIM_EVERY_MS = DAY;
const RETENTIONS_MS = [DAY, 3 * DAY, 9 * DAY];
const RETENTION_CHANGES_EVERY_MS = 4 * DAY;

export function mayBeKept({ name, livesMs }): boolean {
  return livesMs !== undefined || TRIMMED.includes(name);
}

export class Workload {
  /** By name. */
  readonly topics = new Map();
  /** Awaited before a deletion, a trim or a change of the retention. */
  beforeMistake = async (_topic, _kind: string, _hasEffect: () => boolean) => {};
  readonly #cluster;
  readonly #ledger: Ledger;
  readonly #say: (what: string) => void;

  constructor(cluster, ledger: Ledger, say: (what: string) => void) {
    this.#cluster = cluster;
    this.#ledger = ledger;
    this.#say = say;
  }

  get shards(): ShardLedger[] {
    return [...this.topics.values()].flatMap(({ shards }) => shards);
  }

  async start(): Promise<void> {
    for (const plan of TOPICS) await this.create(plan);
  }

  async create(plan): Promise<void> {
    const { id, settings } = await this.#admin((storage) =>
      storage.createTopic(plan.name, { overrides: plan.overrides }),
    );
    const topic = { ...plan, plan, id, settings, changedAt: this.#cluster.clock.monotonic() };
    topic.shards = Array.from({ length: settings.shards }, (_, index) => new ShardLedger(topic, index));
    this.topics.set(plan.name, topic);
  }

  /** Starts the appends of one step. */
  write(): void {
    for (const shard of this.shards) if (this.#isTimeFor(shard.topic.everyMs)) this.append(shard);
  }

  /** Runs the deletions and changes of one step. */
  async operate(): Promise<void> {
    for (const topic of [...this.topics.values()]) if (this.#isTimeFor(topic.livesMs)) await this.#recreate(topic);
    if (this.#isTimeFor(TRIM_EVERY_MS)) await this.#trim(this.#pick(this.topics.get(this.#pick(TRIMMED)).shards));
    if (this.#isTimeFor(RETENTION_CHANGES_EVERY_MS)) await this.#changeRetention(this.topics.get('changing'));
  }

  append(ledger: ShardLedger): void {
    const { clock, random } = this.#cluster;
    const { name, records = 4, recordBytes = RECORD_BYTES, isIdempotent, settings } = ledger.topic;
    const owner = this.#cluster.shard(name, ledger.index);
    if (owner === undefined || ledger.appendingOn?.isDead === false) return;
    // a new producer each time, as after a client's restart
    if (isIdempotent) ledger.producer = { id: this.#ledger.entries.length, epoch: 0, sequence: 0 };
    const key = () => (settings.cleanup === 'compact' ? `k${Math.floor(random.next() * KEYS)}` : undefined);
    const { entries, batch } = this.#ledger.batch(ledger, Array.from({ length: records }, key), recordBytes, clock);
    ledger.appendingOn = owner.process;
    const acknowledge = ({ base }) => {
      for (const [i, entry] of entries.entries())
        Object.assign(entry, { offset: base + i, ackedAt: clock.monotonic() });
    };
    void owner.shard
      .append([batch])
      .then(acknowledge, () => {}) // the records may or may not be in the log
      .then(() => {
        if (ledger.appendingOn === owner.process) ledger.appendingOn = undefined;
      });
  }

  async #recreate(topic): Promise<void> {
    this.#say(`${topic.name} is deleted`);
    await this.beforeMistake(topic, 'deletion', () => true);
    await this.#admin((storage) => storage.deleteTopic(topic.name));
    for (const shard of topic.shards) shard.delete(() => true, this.#cluster.clock.monotonic());
    await this.create(topic.plan);
  }

  /** Like DeleteRecords, usually in the middle of a batch. */
  async #trim(ledger: ShardLedger): Promise<void> {
    const before = this.#pick(ledger.live)?.offset;
    const owner = this.#cluster.shard(ledger.topic.name, ledger.index);
    if (before === undefined || owner === undefined) return;
    this.#say(`${ledger.name} is trimmed to ${before}`);
    const [first] = ledger.live;
    await this.beforeMistake(ledger.topic, 'trim', () => first.offset < before && first.deletedAt !== undefined);
    ledger.trimmedTo = Math.max(ledger.trimmedTo, before);
    owner.shard.trim(before).catch(() => {}); // the log start shows whether it took effect
  }

  async #changeRetention(topic): Promise<void> {
    const retention = { ms: this.#pick(RETENTIONS_MS) };
    this.#say(`${topic.name} keeps ${retention.ms / DAY} days`);
    const isLower = retention.ms < topic.settings.retention.ms;
    await this.beforeMistake(topic, 'lower retention', () => isLower);
    topic.formerRetentionMs = topic.settings.retention.ms;
    topic.settings = (await this.#admin((storage) => storage.alterTopic(topic.name, { retention }))).settings;
    topic.changedAt = this.#cluster.clock.monotonic();
  }

  /** Asks a node that is not about to crash. */
  #admin(ask) {
    const { storage } = this.#cluster.running.find(({ process }) => !Number.isFinite(process.callsLeft));
    return this.#cluster.clock.run(ask(storage));
  }

  #isTimeFor(everyMs = Number.POSITIVE_INFINITY): boolean {
    return this.#cluster.random.next() * everyMs < STEP_MS;
  }

  #pick(items) {
    return items[Math.floor(this.#cluster.random.next() * items.length)];
  }
}
