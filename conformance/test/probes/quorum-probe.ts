/**
 * A test engine that exercises the contract: three replicas in one process, two of which must store an append before it
 * is acknowledged. A replica may be slow or go down, and may return with missed writes or an empty disk. When a replica
 * has missed a write, the writer requests a new segment. Recovery makes two replicas promise to reject former writers,
 * chooses the longest copy among them (or an end that one of them had accepted), and stores it on two replicas before
 * returning. This is safe because any two majorities share a replica.
 */
import {
  type CreateOptions,
  defineEngine,
  ENGINE_API_VERSION,
  type EngineContext,
  type EngineDefinition,
  forEachBatch,
  headerDigest,
  type IngestOptions,
  type IngestResult,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
} from '@robustmq/core';
import { mediumName } from './medium-name.ts';
import { type FaultMode, QuorumMedium } from './quorum-medium.ts';
import { decide, QuorumReader, QuorumWriter } from './quorum-segment.ts';
import { type Caller, type Copy, endOf, type Run } from './replica.ts';
import { spanOf } from './stored-batches.ts';

const MAX_BATCH_BYTES = 1024 * 1024;
const MAJORITY = 2;

/** The state that survives a process, by medium name. */
export const quorumMedia: Map<string, QuorumMedium> = new Map();

export const quorumProbe: EngineDefinition = defineEngine<{ readonly climate: FaultMode }>({
  name: 'quorum-probe',
  apiVersion: ENGINE_API_VERSION,
  version: '0.0.0',
  configSchema: {
    type: 'object',
    additionalProperties: false,
    properties: { climate: { enum: ['calm', 'slow', 'lossy'], default: 'calm' } },
  },
  capabilities: { durability: 'quorum', placement: 'cluster', append: true, maxBatchBytes: MAX_BATCH_BYTES },
  open: async (ctx) => {
    const name = await mediumName(ctx);
    const medium = quorumMedia.get(name) ?? new QuorumMedium(quorumMedia.size, name, ctx.dir);
    quorumMedia.set(name, medium);
    medium.climate = ctx.config.climate;
    return new QuorumEngine(ctx, medium, medium.registerCaller(ctx.dir));
  },
}) as EngineDefinition; // the suite passes a config that matches its schema

class QuorumEngine implements StorageEngine {
  readonly incarnation: string;
  readonly #ctx: EngineContext<{ readonly climate: FaultMode }>;
  readonly #medium: QuorumMedium;
  readonly #caller: Caller;
  readonly #writers = new Map<string, QuorumWriter>();
  /** Serializes operations per segment: two nodes never share an epoch, but two calls on one node may. */
  readonly #queues = new Map<string, Promise<unknown>>();

  constructor(ctx: EngineContext<{ readonly climate: FaultMode }>, medium: QuorumMedium, caller: Caller) {
    this.#ctx = ctx;
    this.#medium = medium;
    this.#caller = caller;
    this.incarnation = medium.incarnation;
  }

  create(id: string, { base, epoch, state }: CreateOptions): Promise<SegmentWriter> {
    return this.#serialize(id, async () => {
      const copy: Copy = { uid: this.#ctx.random.uuid(), base, state: state.slice(), promised: 2 * epoch, runs: [] };
      const ensemble = await this.#publish(id, copy);
      const writer = new QuorumWriter(id, copy, 2 * epoch, ensemble, this.#medium, this.#caller);
      this.#writers.set(id, writer);
      return writer;
    });
  }

  recover(id: string, { epoch }: { readonly epoch: number }): Promise<{ readonly end: number }> {
    return this.#serialize(id, async () => {
      const ballot = 2 * epoch + 1;
      const answers = await this.#medium.all(this.#caller, (one) => ({ ...one.promise(id, ballot), wiped: one.wiped }));
      if (answers.some(({ value }) => value.fenced))
        throw new StorageError('FENCED', 'The segment is owned by a higher epoch', { where: id, outcome: 'none' });
      const copies = await this.#liveCopies(
        id,
        answers.map(({ value }) => value),
      );
      this.#writers.get(id)?.fail(new StorageError('FENCED', `Epoch ${epoch} took the segment over`, { where: id }));
      const end = chooseEnd(copies);
      const source = copies.find((copy) => endOf(copy) >= end);
      if (source === undefined)
        throw new StorageError('IO_ERROR', 'No available replica has the complete segment', {
          where: id,
          retryable: true,
        });
      const taken = await this.#medium.all(this.#caller, (one) => one.accept(id, source, ballot, end));
      if (taken.some(({ value }) => value === 'fenced'))
        throw new StorageError('FENCED', 'A higher epoch took over during recovery', { where: id, outcome: 'none' });
      if (taken.filter(({ value }) => value === 'ok').length < MAJORITY) throw noQuorumError(id);
      await decide(this.#medium, this.#caller, id, source.uid, end);
      return { end };
    });
  }

  ingest(id: string, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    return this.#serialize(id, async () => {
      const { base, end, epoch, uid: attempt, state } = options;
      const runs: Run[] = [];
      let [bytes, crc] = [0, 0];
      for await (const chunk of batches) {
        forEachBatch(chunk, (header, at) => {
          crc = headerDigest(crc, chunk.subarray(at, at + header.bytes));
        });
        bytes += chunk.length;
        if (chunk.length > 0) runs.push({ ...spanOf(chunk), place: this.#medium.shelf.put(chunk) });
      }
      const ingest = { attempt, end, bytes, crc };
      const uid = this.#ctx.random.uuid();
      await this.#publish(
        id,
        { uid, base, state: state.slice(), promised: 2 * epoch, runs, ingest, decided: end },
        attempt,
      );
      return { bytes, crc };
    });
  }

  async openReader(id: string): Promise<SegmentReader> {
    const answers = await this.#medium.all(this.#caller, (one) => ({ copy: one.getCopy(id), wiped: one.wiped }));
    const copies = await this.#liveCopies(
      id,
      answers.map(({ value }) => value),
    );
    const decided = copies.find((copy) => copy.decided !== undefined);
    if (decided === undefined)
      throw new StorageError('SEGMENT_NOT_SEALED', 'The end of the segment is not decided yet', { where: id });
    return new QuorumReader(id, decided, this.#medium, this.#caller);
  }

  delete(id: string): Promise<void> {
    return this.#serialize(id, async () => {
      const answers = await this.#medium.all(this.#caller, (one) => one.getCopy(id)?.uid);
      if (answers.length < MAJORITY) throw noQuorumError(id);
      for (const uid of new Set(answers.map(({ value }) => value))) {
        if (uid === undefined) continue;
        const tombstoned = await this.#medium.all(this.#caller, (one) => one.addTombstone(id, uid));
        if (tombstoned.length < MAJORITY) throw noQuorumError(id);
      }
      this.#writers.get(id)?.fail(new StorageError('FENCED', 'The segment has been deleted', { where: id }));
      this.#writers.delete(id);
    });
  }

  async list(options: { readonly prefix: string; readonly after?: string; readonly limit: number }): Promise<string[]> {
    const { prefix, after, limit } = options;
    const answers = await this.#medium.all(this.#caller, (one) =>
      one.ids().map((id) => [id, one.getCopy(id)?.uid ?? ''] as const),
    );
    if (answers.length < MAJORITY) throw noQuorumError(prefix);
    const held = new Map(
      answers.flatMap(({ value }) => value.map(([id, uid]) => [`${id}/${uid}`, { id, uid }] as const)),
    );
    const tombstoned = await this.#medium.all(this.#caller, (one) =>
      [...held.values()].filter(({ uid }) => one.hasTombstone(uid)),
    );
    const dead = new Set(tombstoned.flatMap(({ value }) => value.map(({ id, uid }) => `${id}/${uid}`)));
    const ids = [...held].filter(([key]) => !dead.has(key)).map(([, { id }]) => id);
    return [...new Set(ids)]
      .filter((id) => id.startsWith(prefix) && (after === undefined || id > after))
      .sort()
      .slice(0, limit);
  }

  async close(): Promise<void> {
    const closed = new StorageError('CLOSED', 'The engine is closed', { outcome: 'unknown' });
    for (const writer of this.#writers.values()) writer.fail(closed);
    await Promise.allSettled(this.#queues.values());
  }

  /** Stores the initial copy on every replica that answers. @returns those replicas */
  async #publish(id: string, copy: Copy, attempt?: string): Promise<QuorumMedium['replicas']> {
    const answers = await this.#medium.all(this.#caller, (one) => one.create(id, copy));
    for (const { replica, value } of answers) {
      if (value.exists === undefined) continue;
      const { uid, ingest } = value.exists;
      if (await this.#hasTombstone(uid)) {
        // this replica was down when the segment was deleted
        await this.#medium.one(this.#caller, replica, (one) => one.addTombstone(id, uid));
        return await this.#publish(id, copy, attempt);
      }
      // remove the copies that were just created
      await this.#medium.all(this.#caller, (one) => one.addTombstone(id, copy.uid));
      if (attempt !== undefined && ingest?.attempt === attempt) return [];
      throw new StorageError('SEGMENT_EXISTS', 'The segment already exists', { where: id });
    }
    if (answers.length < MAJORITY) throw noQuorumError(id);
    return answers.map(({ replica }) => replica);
  }

  /** Returns the segment's copies, provided that enough replicas know whether it exists. */
  async #liveCopies(
    id: string,
    answers: readonly { readonly copy: Copy | undefined; readonly wiped: boolean }[],
  ): Promise<readonly Copy[]> {
    const copies: Copy[] = [];
    for (const { copy } of answers) if (copy !== undefined && !(await this.#hasTombstone(copy.uid))) copies.push(copy);
    const certainReplicas = answers.filter(({ copy, wiped }) => copy !== undefined || !wiped).length;
    if (copies.length === 0 && certainReplicas >= MAJORITY)
      throw new StorageError('SEGMENT_UNKNOWN', 'Two replicas confirm that the segment does not exist', { where: id });
    if (copies.length === 0 && answers.length === this.#medium.replicas.length)
      throw new StorageError('SEGMENT_LOST', 'The replicas that may have held the segment have lost their disks', {
        where: id,
      });
    if (certainReplicas < MAJORITY && !copies.some(({ decided }) => decided !== undefined)) throw noQuorumError(id);
    return copies;
  }

  async #hasTombstone(uid: string): Promise<boolean> {
    const answers = await this.#medium.all(this.#caller, (one) => one.hasTombstone(uid));
    return answers.some(({ value }) => value);
  }

  #serialize<T>(id: string, run: () => Promise<T>): Promise<T> {
    const turn = (this.#queues.get(id) ?? Promise.resolve()).then(run, run);
    const settled = turn.then(
      () => {},
      () => {},
    );
    this.#queues.set(id, settled);
    void settled.then(() => {
      if (this.#queues.get(id) === settled) this.#queues.delete(id);
    });
    return turn;
  }
}

/**
 * A decided end is final. Otherwise the accepted end with the highest ballot may have been decided. Otherwise the
 * longest copy covers everything that may have been acknowledged.
 */
function chooseEnd(copies: readonly Copy[]): number {
  const decided = copies.find((copy) => copy.decided !== undefined)?.decided;
  if (decided !== undefined) return decided;
  const accepted = copies.flatMap((copy) => copy.accepted ?? []).sort((a, b) => b.ballot - a.ballot)[0];
  return accepted?.end ?? Math.max(...copies.map(endOf));
}

function noQuorumError(where: string): StorageError {
  return new StorageError('IO_ERROR', 'Fewer than two replicas answered', { where, retryable: true });
}
