import {
  chainPrefix,
  type HeadRow,
  headCodec,
  headKey,
  liveKey,
  NEW_HEAD,
  type SegmentRow,
  segmentCodec,
  segmentKey,
} from '../chain/chain.ts';
import { notOwner } from '../membership/errors.ts';
import { OWNERS, type OwnerRow, ownerCodec, shardName } from '../membership/rows.ts';
import type { Meta, MetaMutation } from '../meta/port.ts';
import { inCommits, type Put } from '../meta/put-all.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { Backoff } from '../runtime/async/backoff.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Clock, Random } from '../runtime/world.ts';

export interface ChainChange {
  readonly head?: Partial<HeadRow>;
  readonly puts?: readonly SegmentRow[];
  readonly deletes?: readonly number[];
  /** Rows outside the chain that must change atomically with it. */
  readonly otherPuts?: readonly { readonly key: string; readonly value: Uint8Array }[];
  readonly otherDeletes?: readonly string[];
  /** The node that owns the shard from now on. */
  readonly owner?: number;
  /** An operator chose `owner`. */
  readonly isManual?: boolean;
}

const MAX_JOINED_ROWS = 16;
const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 2000;
const REPORT_ERROR_AFTER_MS = 3000;
/** Replaces the owner row's revision once this node has given the shard to another. */
const HANDED_OVER = -1;

/**
 * One shard's rows in Meta. Changes are sent one at a time, each guarded by the head row as this node last wrote it, so
 * after another owner's commit all of ours fail with NOT_OWNER. In a cluster the owner row is also a guard, and holds
 * the newest epoch. A commit whose reply was lost is retried with the same id until its outcome is known.
 */
export class ChainStore {
  readonly #meta: Meta;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #topicId: string;
  readonly #shard: number;
  readonly #cluster: { readonly node: number } | undefined;
  readonly #state: { epoch: number };
  #head: HeadRow = NEW_HEAD;
  #headRevision = 0;
  #liveRevision = 0;
  #ownerRevision = 0;
  #isOwnerRowBehind = false;
  #isOwnerManual = false;
  #last: Promise<void> = Promise.resolve();
  /** The last queued commit, if it has not been sent and more rows may join it. */
  #joinable: { readonly rows: Map<number, SegmentRow>; readonly result: Promise<void> } | undefined;
  #stopped = false;
  #failingSince: number | undefined;
  #failure: StorageError | undefined;

  constructor(options: {
    meta: Meta;
    clock: Clock;
    random: Random;
    topicId: string;
    shard: number;
    cluster?: { readonly node: number } | undefined;
    state: { epoch: number };
  }) {
    this.#state = options.state;
    this.#meta = options.meta;
    this.#clock = options.clock;
    this.#random = options.random;
    this.#topicId = options.topicId;
    this.#shard = options.shard;
    this.#cluster = options.cluster;
  }

  /** The head as committed in Meta. It excludes changes that are in flight. */
  get head(): HeadRow {
    return this.#head;
  }

  /**
   * Whether {@link load} found a lower epoch in the owner row than in the head row. Stored owner rows can have epoch
   * 1 for a restored shard, or for one that a standalone node had written.
   */
  get isOwnerRowBehind(): boolean {
    return this.#isOwnerRowBehind;
  }

  /** @throws TOPIC_UNKNOWN, NOT_OWNER, CORRUPT, FORMAT_TOO_NEW */
  async load(): Promise<SegmentRow[]> {
    const key = headKey(this.#topicId, this.#shard);
    // load the owner first, so that a former owner's late commits either fail or are seen below
    const epoch = await this.#loadOwner();
    const [head, live] = await Promise.all([this.#meta.get(key), this.#meta.get(liveKey(this.#topicId))]);
    if (live === undefined) throw new StorageError('TOPIC_UNKNOWN', 'the topic was deleted', { where: key });
    this.#liveRevision = live.revision;
    const known = head === undefined ? NEW_HEAD : headCodec.decode(head.value, key);
    this.#setHead({ ...known, epoch: Math.max(known.epoch, epoch) });
    this.#isOwnerRowBehind = this.#cluster !== undefined && epoch < known.epoch;
    this.#headRevision = head?.revision ?? 0;
    return await this.readRows();
  }

  #setHead(head: HeadRow): void {
    this.#head = head;
    this.#state.epoch = head.epoch;
  }

  /** The chain as it is in Meta. Any node may read it. */
  async readRows(): Promise<SegmentRow[]> {
    const rows: SegmentRow[] = [];
    const prefix = chainPrefix(this.#topicId, this.#shard);
    for await (const { key: name, value } of rowsOf(this.#meta, prefix)) rows.push(segmentCodec.decode(value, name));
    return rows;
  }

  /** @returns the owner row's epoch. @throws NOT_OWNER */
  async #loadOwner(): Promise<number> {
    if (this.#cluster === undefined) return 0;
    const { revision, epoch, isManual = false } = await this.#readOwnerRow();
    this.#isOwnerManual = isManual;
    this.#ownerRevision = revision;
    return epoch;
  }

  async #readOwnerRow(): Promise<OwnerRow & { readonly revision: number }> {
    const key = this.#ownerKey;
    const found = await this.#meta.get(key);
    const owner = found && ownerCodec.decode(found.value, key);
    if (found === undefined || owner === undefined || owner.node !== this.#cluster?.node)
      throw notOwner(key, owner?.node);
    return { ...owner, revision: found.revision };
  }

  /**
   * Confirms that Meta listed this node as the owner at some point after the call, and no other node since
   * {@link load}.
   * @throws NOT_OWNER, CLOSED after {@link stop}
   */
  async confirm(): Promise<void> {
    const { revision } = await this.#withRetries(() => this.#readOwnerRow());
    await this.checkOwner(revision);
  }

  /**
   * @param revision the revision of an owner row that names this node.
   * @throws NOT_OWNER if another node wrote it, since the shard may have had another owner in between
   */
  async checkOwner(revision: number): Promise<void> {
    if (revision <= this.#ownerRevision) return;
    // it may be our own change, whose reply has not arrived yet
    await this.#last;
    if (revision > this.#ownerRevision)
      throw new StorageError('NOT_OWNER', 'another node took over the shard', { where: this.#ownerKey });
  }

  get #ownerKey(): string {
    return OWNERS + shardName(this.#topicId, this.#shard);
  }

  /** @throws NOT_OWNER when another owner has taken over, or the topic is gone; CLOSED after {@link stop}. */
  commit(change: ChainChange): Promise<void> {
    const { puts = [] } = change;
    if (!isJoinable(change)) {
      this.#joinable = undefined;
      return this.#inOrder(() => this.#send(change));
    }
    // if segments roll faster than Meta commits, a commit for each roll would hold up moves and retention
    if (this.#joinable === undefined || this.#joinable.rows.size >= MAX_JOINED_ROWS) {
      const rows = new Map<number, SegmentRow>();
      const result = this.#inOrder(() => {
        if (this.#joinable?.rows === rows) this.#joinable = undefined;
        return this.#send({ puts: [...rows.values()] });
      });
      this.#joinable = { rows, result };
    }
    for (const row of puts) this.#joinable.rows.set(row.seq, row);
    return this.#joinable.result;
  }

  /** Writes any number of rows outside the chain, in guarded commits. @throws as {@link commit} */
  async putAll(rows: readonly Put[]): Promise<void> {
    for await (const otherPuts of inCommits(rows, this.#guards.length)) await this.commit({ otherPuts });
  }

  get #guards(): NonNullable<MetaMutation['guards']> {
    return [
      { key: headKey(this.#topicId, this.#shard), revision: this.#headRevision },
      { key: liveKey(this.#topicId), revision: this.#liveRevision },
      ...(this.#cluster === undefined ? [] : [{ key: this.#ownerKey, revision: this.#ownerRevision }]),
    ];
  }

  #inOrder(send: () => Promise<void>): Promise<void> {
    const result = this.#last.then(send);
    this.#last = result.catch(() => {});
    return result;
  }

  /** Set while Meta has not answered a commit for some time. */
  get error(): StorageError | undefined {
    if (this.#failingSince === undefined || this.#clock.monotonic() - this.#failingSince < REPORT_ERROR_AFTER_MS)
      return undefined;
    return this.#failure;
  }

  /** Stops retrying. Commits already sent may still be applied. */
  stop(): void {
    this.#stopped = true;
  }

  async #send(change: ChainChange): Promise<void> {
    // never send this as a guard: a negative revision cannot be encoded for Meta's members
    if (this.#ownerRevision === HANDED_OVER)
      throw new StorageError('NOT_OWNER', 'the shard was handed over', { where: this.#ownerKey });
    const key = headKey(this.#topicId, this.#shard);
    const handover = change.owner === undefined ? {} : { epoch: this.#head.epoch + 1, owner: change.owner };
    const head: HeadRow = { ...this.#head, ...change.head, ...handover };
    // taking or handing over the shard also writes the owner row
    const owner = change.owner ?? (change.head?.epoch === undefined ? undefined : this.#cluster?.node);
    const writesOwnerRow = this.#cluster !== undefined && owner !== undefined;
    const isManual = change.owner === undefined ? this.#isOwnerManual : change.isManual;
    const mutation: MetaMutation = {
      id: this.#random.uuid(),
      guards: this.#guards,
      puts: [
        ...(change.head === undefined && change.owner === undefined ? [] : [{ key, value: headCodec.encode(head) }]),
        ...(writesOwnerRow
          ? [
              {
                key: this.#ownerKey,
                value: ownerCodec.encode({ node: owner, epoch: head.epoch, ...(isManual && { isManual }) }),
              },
            ]
          : []),
        ...(change.puts ?? []).map((row) => ({
          key: segmentKey(this.#topicId, this.#shard, row.seq),
          value: segmentCodec.encode(row),
        })),
        ...(change.otherPuts ?? []),
      ],
      deletes: [
        ...(change.deletes ?? []).map((seq) => segmentKey(this.#topicId, this.#shard, seq)),
        ...(change.otherDeletes ?? []),
      ],
    };
    const result = await this.#withRetries(() => this.#meta.commit(mutation));
    if (!result.ok)
      throw new StorageError('NOT_OWNER', 'the shard was taken over or its topic was deleted', {
        where: key,
        retryable: true,
      });
    if (change.head !== undefined) {
      this.#setHead(head);
      this.#headRevision = result.revision;
    }
    if (writesOwnerRow) this.#ownerRevision = owner === this.#cluster?.node ? result.revision : HANDED_OVER;
  }

  async #withRetries<Result>(call: () => Promise<Result>): Promise<Result> {
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    for (let wasSent = false; ; wasSent = true) {
      if (this.#stopped)
        throw new StorageError('CLOSED', 'the node is stopping', {
          where: headKey(this.#topicId, this.#shard),
          outcome: wasSent ? 'unknown' : 'none',
        });
      try {
        const result = await call();
        this.#failingSince = undefined;
        return result;
      } catch (error) {
        if (!(error instanceof StorageError) || error.code !== 'META_UNAVAILABLE') throw error;
        this.#failingSince ??= this.#clock.monotonic();
        this.#failure = error;
        await sleep({ clock: this.#clock }, backoff.next());
      }
    }
  }
}

/** Whether the change stores only the rows of one roll. Rows that list transactions may be too large. */
function isJoinable({ head, owner, puts = [], deletes, otherPuts, otherDeletes }: ChainChange): boolean {
  if (head !== undefined || owner !== undefined || puts.length > 2) return false;
  const lists = [deletes, otherPuts, otherDeletes, ...puts.flatMap((row) => [row.aborted, row.uncommitted])];
  return lists.every((list) => !list?.length);
}
