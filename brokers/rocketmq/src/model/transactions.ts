/**
 * The I/O for half messages: authorizing their commit or rollback, and finding a producer to check with. Their state
 * transitions are in `state/halves.ts`.
 */
import { createHash } from 'node:crypto';
import { decodeRecords, encodeBatch, type RecordToWrite, type Shard } from '@robustmq/core';
import { RocketError } from '../errors.ts';
import { clamp, type ModelDependencies } from './dependencies.ts';
import { rocketNameOf } from './names.ts';
import type { NodeService } from './other-nodes.ts';
import type { Caller, OutgoingMessage, Producer } from './port.ts';
import { isMessageId, toStored } from './record.ts';
import { type DueHalf, STATE_TOPIC } from './state/commands.ts';

const MAX_CHECK_AFTER_MS = 24 * 3_600_000;
const MAX_PRODUCER_GROUP_LENGTH = 255;
/** The maximum overhead of a half message in the state topic, in addition to its record. */
const ENVELOPE_BYTES = 4096;

export class Transactions {
  readonly #parts: ModelDependencies;
  /** The registered producers, ordered by when they last got a transaction check, oldest first. */
  readonly #producers = new Set<Producer>();
  /**
   * Commits and rollbacks in progress, by message id. Remoting clients do not wait for them, so a later half message
   * with the same id must wait here and then count as new.
   */
  readonly #ending = new Map<string, Promise<unknown>>();
  readonly #checking = new Set<string>();
  readonly #check: NodeService<DueHalf, boolean>;

  constructor(parts: ModelDependencies) {
    this.#parts = parts;
    this.#check = parts.others.serve('check', (due) => this.#checkLocally(due));
  }

  async begin(
    id: string,
    shard: Shard,
    record: RecordToWrite,
    how: NonNullable<OutgoingMessage['transaction']>,
  ): Promise<void> {
    const { ctx, ask } = this.#parts;
    const { producerGroup, checkAfterMs = ctx.config.transactionCheckMs } = how;
    if ((producerGroup?.length ?? 0) > MAX_PRODUCER_GROUP_LENGTH)
      throw new RocketError(
        'GROUP_INVALID',
        `a producer group name can have up to ${MAX_PRODUCER_GROUP_LENGTH} characters`,
      );
    const batch = encodeBatch([record]);
    const { settings } = ctx.storage.topic(STATE_TOPIC) ?? (await ctx.storage.internalTopic(STATE_TOPIC));
    const limit = settings.maxMessageBytes - ENVELOPE_BYTES;
    if (batch.length > limit) throw new RocketError('BODY_TOO_LARGE', `a half message can have up to ${limit} bytes`);
    await this.#ending.get(id);
    const answer = await ask(id, 'begin', {
      id,
      batch,
      checkAfterMs: clamp(checkAfterMs, 0, MAX_CHECK_AFTER_MS),
      about: {
        topic: shard.topic.name,
        topicId: shard.topic.id,
        shard: shard.index,
        producerGroup,
        digest: digestOf(record),
      },
    });
    if (answer === 'full')
      throw new RocketError('BUSY', 'the disk is full, or too many transactions are open: free space, or end some');
    if (answer === 'ending') throw new RocketError('BUSY', `the transaction ${id} is being committed`);
    if (answer === 'taken') throw new RocketError('MESSAGE_INVALID', `another half message has the id ${id}`);
  }

  async end(caller: Caller, id: string, outcome: 'commit' | 'rollback'): Promise<void> {
    if (!isMessageId(id)) throw new RocketError('BAD_REQUEST', 'the transaction id must be the id of its message');
    const ended = this.#end(caller, id, outcome, this.#ending.get(id));
    const settled = ended.catch(() => {});
    this.#ending.set(id, settled);
    try {
      await ended;
    } finally {
      if (this.#ending.get(id) === settled) this.#ending.delete(id);
    }
  }

  addProducer(producer: Producer): () => void {
    this.#producers.add(producer);
    return () => void this.#producers.delete(producer);
  }

  /** Handles a half message that is due. Never rejects, because the state machine reports the message again later. */
  async due(due: DueHalf): Promise<void> {
    if (this.#checking.has(due.id)) return;
    this.#checking.add(due.id);
    try {
      await this.#handleDue(due);
    } catch (err) {
      this.#parts.ctx.logger.debug({ err, id: due.id }, 'a transaction cannot be checked now');
    } finally {
      this.#checking.delete(due.id);
    }
  }

  async #end(caller: Caller, id: string, outcome: 'commit' | 'rollback', before?: Promise<unknown>): Promise<void> {
    const { callers, ask } = this.#parts;
    await before;
    const about = await ask(id, 'about', { id });
    if (about === null) return;
    callers.requireTopic(caller, 'write', rocketNameOf(about.topic));
    await ask(id, 'end', { id, topicId: about.topicId, outcome });
  }

  async #handleDue(due: DueHalf): Promise<void> {
    const { ctx, ask } = this.#parts;
    const { id, about, verdict } = due;
    const { topicId, topic } = about;
    // a node may see a half message before it learns of its topic
    const isGone = ctx.storage.topicById(topicId) === undefined && (await ctx.storage.isDeleted(topicId));
    if (isGone) await ask(id, 'end', { id, topicId, outcome: 'drop' });
    else if (verdict === 'commit') {
      if ((await ask(id, 'end', { id, topicId, outcome: 'commit' })) === 'postponed')
        ctx.logger.warn({ id, topic }, 'appending a committed message to its topic failed and will be retried');
    } else if (verdict === 'rollback') {
      if ((await ask(id, 'end', { id, topicId, outcome: 'rollback' })) === 'ended')
        ctx.logger.warn(
          { id, topic, checks: due.checks },
          'rolled back a transaction that no producer committed or rolled back',
        );
    } else if (await this.#checkOnAnyNode(due)) await ask(id, 'checked', { id });
  }

  /**
   * Each check starts at a different node, so that a producer that never knows the outcome does not keep the others
   * from being asked.
   */
  async #checkOnAnyNode(due: DueHalf): Promise<boolean> {
    const self = this.#parts.ctx.node.id;
    const nodes = [self, ...this.#check.nodes()];
    const first = due.checks % nodes.length;
    for (const node of [...nodes.slice(first), ...nodes.slice(0, first)])
      if (node === self ? this.#checkLocally(due) : await this.#check.ask(node, due).catch(() => false)) return true;
    return false;
  }

  #checkLocally({ about, batch, checks }: DueHalf): boolean {
    const { ctx, callers } = this.#parts;
    const { producerGroup } = about;
    const name = rocketNameOf(about.topic);
    const topic = ctx.storage.topicById(about.topicId);
    const producer = [...this.#producers].find(
      (one) => one.serves(name, producerGroup) && callers.mayAccessTopic(one.caller, 'write', name),
    );
    if (topic === undefined || producer === undefined) return false;
    const [record] = decodeRecords(batch);
    if (record === undefined) return false;
    this.#producers.delete(producer);
    this.#producers.add(producer);
    producer.check(toStored(record, ctx.storage.shard(topic, about.shard), name), {
      producerGroup,
      checks: checks + 1,
    });
    return true;
  }
}

/** Hashes a record's key and body to recognize a client's retry, which has a different queue and born timestamp. */
function digestOf({ key, value }: RecordToWrite): string {
  const hash = createHash('sha256').update(`${key?.length} `);
  return hash
    .update(key ?? '')
    .update(value ?? '')
    .digest('base64url')
    .slice(0, 22);
}
