import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import { type HostOptions, StateHost } from '@robustmq/broker-common/internal/state';
import { type Counter, type Shard, StorageError } from '@robustmq/core';
import { type LinksOf, linkParticipants } from '@robustmq/core/internal/archive';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { hasLostRecordsBetween } from '@robustmq/core/internal/topics';
import type { ErrorName } from '../error-codes.ts';
import type { EndOffsetsCommand, GroupCommand } from '../groups/commands.ts';
import { DEFAULT_SETTINGS, type KafkaSettings } from '../settings.ts';
import type { Participants, Producer, Transaction } from './records.ts';
import type { TransitionResult } from './rules.ts';
import {
  type Change,
  type ListCommand,
  type TransactionCommand,
  type TransactionEntry,
  transactionMachine,
  type VerifyCommand,
} from './transaction-machine.ts';

/** How long a response waits for the transaction's markers to be written. */
const END_TIMEOUT_MS = 2000;
/** How long a write waits for a coordinator that is moving between nodes. */
const VERIFY_TIMEOUT_MS = 10_000;
/** How many participants of one transaction are notified concurrently. */
const MAX_CONCURRENT_NOTIFICATIONS = 256;

/**
 * This node's transaction coordinator. It runs the state machine and delivers its decisions to shards and groups on any
 * node.
 */
export class TransactionHost {
  readonly state: StateHost<TransactionCommand>;
  readonly #groups: StateHost<GroupCommand>;
  readonly #options: HostOptions;
  /** Completions in progress, by transactional id. These promises never reject. */
  readonly #endings = new Map<string, Promise<void>>();
  readonly #ended: Readonly<Record<'commit' | 'abort', Counter>>;
  readonly #retries: Counter;

  constructor(groups: StateHost<GroupCommand>, options: HostOptions & { readonly settings: KafkaSettings }) {
    const { metrics, settings } = options;
    this.#groups = groups;
    this.#options = options;
    const machine = transactionMachine({
      idExpiryMs: settings.transactionalIdExpiryMs ?? DEFAULT_SETTINGS.transactionalIdExpiryMs,
      // after a failure the state is reloaded, which emits the decision again
      decided: { answered: (named) => this.#startEnding(named), failed: () => {} },
      mayHaveLostRecords: ({ partitions, begunAt }, now) =>
        Object.keys(partitions).some((id) => hasLostRecordsBetween(options.storage.topicById(id), begunAt, now)),
    });
    this.state = new StateHost<TransactionCommand>('__transactions', machine, options);
    const ended = (outcome: string): Counter =>
      metrics.counter('robust_kafka_transactions_total', 'Transactions that have ended', { outcome });
    this.#ended = { commit: ended('commit'), abort: ended('abort') };
    this.#retries = metrics.counter(
      'robust_kafka_transaction_end_retries_total',
      'Times that ending a transaction did not reach all its partitions and groups and had to be retried',
    );
  }

  /**
   * Applies a change. A commit or abort has usually taken effect when this resolves, so the client reads its own writes
   * and can begin the next transaction immediately.
   * @throws as {@link StateHost.request}
   */
  async change(id: string, change: Change): Promise<TransitionResult> {
    const result = await this.state.request<TransitionResult>(id, (to) => ({ ...change, id, to }));
    const ending = change.type === 'describe' ? undefined : this.#endings.get(id);
    if (ending !== undefined) await settlesWithin(this.#options.clock, END_TIMEOUT_MS, ending);
    return result;
  }

  /**
   * Asks the coordinator, on any node, for the number of the ongoing transaction that includes these participants.
   * @throws if no coordinator answers, or if the client has disconnected, since it may have begun its next transaction
   */
  async verify(
    id: string,
    { producerId, producerEpoch }: Producer,
    participants: Participants,
    signal: AbortSignal,
  ): Promise<number | ErrorName> {
    const { clock } = this.#options;
    const command = { type: 'verify', id, producer: { producerId, producerEpoch }, participants } as const;
    const answer = await retryUntil(clock, clock.monotonic() + VERIFY_TIMEOUT_MS, () =>
      this.state.requestOwner<VerifyCommand, number | ErrorName>(id, command),
    );
    signal.throwIfAborted();
    return answer;
  }

  /**
   * Fences the producer if a coordinator, on any node, has a transaction of it with this partition. That coordinator
   * then aborts the whole transaction.
   * @throws if a coordinator does not answer
   */
  async fence({ producerId }: Producer, { topic, index }: Shard): Promise<'aborting' | 'committing' | 'unknown'> {
    const length = this.#options.storage.topic('__transactions')?.shards ?? 0;
    const lists = Array.from({ length }, (_, shard) =>
      this.state.requestOwner<ListCommand, readonly TransactionEntry[]>({ shard }, { type: 'list', producerId }),
    );
    const found = (await Promise.all(lists)).flat().find(([, each]) => each.partitions[topic.id]?.includes(index));
    if (found === undefined) return 'unknown';
    const [id, { state, timeoutMs, producerEpoch }] = found;
    if (state !== 'Ongoing') return state === 'PrepareAbort' ? 'aborting' : 'committing';
    // as after a timeout, the producer can abort and continue with the next epoch
    const init = {
      type: 'init',
      id,
      timeoutMs,
      known: { producerId, producerEpoch },
      unusedProducerId: producerId,
    } as const;
    const next = await this.state.requestOwner<TransactionCommand & { type: 'init' }, TransitionResult>(id, init);
    return typeof next === 'object' && next.state === 'PrepareAbort' ? 'aborting' : 'committing';
  }

  #startEnding([id, transaction]: TransactionEntry): void {
    if (this.#endings.has(id)) return;
    const ending = this.#end(id, transaction)
      .catch((err: unknown) => {
        this.#retries.value++;
        this.#options.logger.debug({ transactionalId: id, err }, 'ending a transaction failed and will be retried');
      })
      .finally(() => this.#endings.delete(id));
    this.#endings.set(id, ending);
  }

  async #end(id: string, transaction: Transaction): Promise<void> {
    const { partitions, groups, number } = transaction;
    const { storage, clock } = this.#options;
    const linksOf = await linkParticipants(
      storage,
      clock,
      outcomeOf(transaction) === 'commit' ? partitions : {},
      transaction.producerId,
    );
    const notifications = [
      ...groups.map((group) => () => this.#notifyGroup(group, transaction)),
      ...Object.entries(partitions).flatMap(([topicId, indexes]) =>
        indexes.map((index) => () => this.#notifyShard(topicId, index, transaction, linksOf)),
      ),
    ];
    // collect errors, so that an unavailable participant does not block readers of the others
    const errors: unknown[] = [];
    await new Pace(clock).map(
      notifications,
      (notify) => notify().catch((error: unknown) => errors.push(error)),
      MAX_CONCURRENT_NOTIFICATIONS,
    );
    if (errors.length > 0) throw errors[0];
    // no need to wait for durability: if this record is lost, the participants are notified again
    const to = { answered: () => {}, failed: () => {} };
    this.state.run(id, { type: 'complete', id, producer: transaction, number, to });
    this.#ended[outcomeOf(transaction)].value++;
  }

  async #notifyShard(topicId: string, index: number, transaction: Transaction, linksOf: LinksOf): Promise<void> {
    const { storage } = this.#options;
    const { producerId, producerEpoch, number } = transaction;
    const topic = storage.topicById(topicId) ?? storage.keptTopic(topicId);
    const links = linksOf(topicId, index);
    const end = { producerId, producerEpoch, outcome: outcomeOf(transaction), transaction: number };
    if (topic !== undefined) await storage.shard(topic, index).endTransaction({ ...end, ...(links && { links }) });
    else if (!(await storage.isDeleted(topicId)))
      throw new StorageError('TOPIC_UNKNOWN', `this node does not know topic ${topicId} yet`);
  }

  async #notifyGroup(group: string, { producerId, number, state }: Transaction): Promise<void> {
    const command = {
      type: 'endOffsets',
      group,
      producerId,
      transaction: number,
      isCommit: state === 'PrepareCommit',
    } as const;
    while (!(await this.#groups.requestOwner<EndOffsetsCommand, boolean>(group, command)));
  }
}

function outcomeOf({ state }: Transaction): 'commit' | 'abort' {
  return state === 'PrepareCommit' ? 'commit' : 'abort';
}
