/**
 * The wrapper that core puts around every engine. It validates arguments, checks results before anything relies on
 * them, and converts every failure to a typed error. An engine can therefore stay a small driver, and the contract
 * holds even where the engine is careless.
 */
import {
  type ArchiveShelf,
  type CreateOptions,
  type EngineDefinition,
  type EngineErasure,
  type EngineReplication,
  type IngestOptions,
  type IngestResult,
  MAX_STATE_BYTES,
  type MaintainOptions,
  type Recovered,
  type SegmentCheckpoint,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
} from '../engine.ts';
import { StorageError } from '../runtime/errors.ts';
import {
  checkCount,
  checkEpoch,
  checkOffset,
  checkPrefix,
  checkSegmentId,
  checkState,
  invalid,
  MAX_LIST,
} from './arguments.ts';
import { GuardContext, type GuardOptions } from './guard-context.ts';
import { GuardedReader } from './guarded-reader.ts';
import { GuardedWriter } from './guarded-writer.ts';
import { TakenIds } from './taken-ids.ts';
import { VerifiedIngest } from './verify-ingest.ts';

export type { GuardOptions } from './guard-context.ts';

/** Wraps an engine. The result enforces every guarantee of {@link StorageEngine} that can be enforced from outside. */
export function guardEngine(
  engine: StorageEngine,
  definition: Pick<EngineDefinition, 'name' | 'capabilities'>,
  options: GuardOptions,
): StorageEngine {
  return new GuardedEngine(engine, definition, options);
}

class GuardedEngine implements StorageEngine {
  readonly #inner: StorageEngine;
  readonly #definition: Pick<EngineDefinition, 'name' | 'capabilities'>;
  readonly #context: GuardContext;
  /** Undefined for engines that check for existing ids themselves. */
  readonly #takenIds: TakenIds | undefined;
  readonly #writers = new Set<GuardedWriter>();
  readonly #dropWriter = (writer: GuardedWriter): void => void this.#writers.delete(writer);
  #erasure: EngineErasure | undefined;
  #closing: Promise<void> | undefined;

  constructor(
    inner: StorageEngine,
    definition: Pick<EngineDefinition, 'name' | 'capabilities'>,
    options: GuardOptions,
  ) {
    this.#inner = inner;
    this.#definition = definition;
    this.#context = new GuardContext(options, definition.capabilities.maxBatchBytes);
    if (inner.existing !== undefined)
      this.#takenIds = new TakenIds((id) => this.#call('look for a segment', id, async () => inner.existing?.(id)));
  }

  get incarnation(): string {
    return this.#inner.incarnation;
  }

  get store(): string | undefined {
    const { store } = this.#inner;
    return typeof store === 'string' ? store : undefined;
  }

  get replication(): EngineReplication | undefined {
    const { replication } = this.#inner;
    if (replication === undefined) return undefined;
    const context = this.#context;
    return {
      async *segments(configs) {
        try {
          yield* replication.segments(configs);
        } catch (error) {
          throw context.failure(error, 'list its replicas', context.instance);
        }
      },
      census: (configs, nodes) =>
        Promise.resolve(replication.census?.(configs, nodes)).catch((error: unknown) => {
          throw context.failure(error, 'count its replicas', context.instance);
        }),
      ...(replication.replicas && { replicas: replication.replicas.bind(replication) }),
      ...(replication.diskUse && { diskUse: replication.diskUse.bind(replication) }),
      writeQuorum: (config, nodes) => replication.writeQuorum(config, nodes),
      probeDisk: () => this.#call('probe its disk', 'all', () => replication.probeDisk()),
    };
  }

  get discardTrimmed(): StorageEngine['discardTrimmed'] {
    const discard = this.#inner.discardTrimmed?.bind(this.#inner);
    return discard && ((id, rest) => this.#call('discard trimmed records', id, () => discard(id, rest)));
  }

  get erasure(): EngineErasure | undefined {
    const { erasure } = this.#inner;
    if (erasure === undefined) return undefined;
    this.#erasure ??= {
      pending: () => this.#call('look for deleted data', 'all', () => erasure.pending()),
      expedite: () => erasure.expedite(),
      purge: (signal) => this.#call('delete unused objects', 'all', () => erasure.purge(signal)),
    };
    return this.#erasure;
  }

  get tableFiles(): StorageEngine['tableFiles'] {
    return this.#inner.tableFiles?.bind(this.#inner);
  }

  get shelf(): ArchiveShelf | undefined {
    const { shelf } = this.#inner;
    if (shelf === undefined) return undefined;
    return {
      place: async (id) => {
        checkSegmentId(id);
        return await this.#call('locate a segment', id, () => shelf.place(id));
      },
      putManifest: async (number, bytes) => {
        checkCount(number, 'number', Number.MAX_SAFE_INTEGER);
        await this.#call('put a manifest', String(number), () => shelf.putManifest(number, bytes));
      },
      deleteManifest: async (number) => {
        checkCount(number, 'number', Number.MAX_SAFE_INTEGER);
        await this.#call('delete a manifest', String(number), () => shelf.deleteManifest(number));
      },
      ...(shelf.isEmpty && {
        isEmpty: (id) => this.#call('look for appends', id, async () => (await shelf.isEmpty?.(id)) === true),
      }),
      ...(shelf.putSchemas && {
        putSchemas: (bytes) => this.#call('put the schemas', 'all', async () => shelf.putSchemas?.(bytes)),
      }),
      ...(shelf.evict && {
        evict: (id, options) => this.#call('evict a segment', id, async () => shelf.evict?.(id, options)),
      }),
      ...(shelf.listed && {
        listed: (ids) => this.#call('release listed segments', 'all', async () => shelf.listed?.(ids)),
      }),
    };
  }

  async create(id: string, options: CreateOptions): Promise<SegmentWriter> {
    checkSegmentId(id);
    const { base, epoch, config, state } = options;
    checkOffset(base, 'base');
    checkEpoch(epoch);
    checkState(state);
    if (typeof config !== 'object' || config === null) throw invalid('The settings of a segment must be an object');
    if (!this.#definition.capabilities.append)
      throw new StorageError('NOT_SUPPORTED', `Engine ${this.#definition.name} accepts whole segments only`, {
        where: `segment ${id} of ${this.#context.instance}`,
        hint: 'Write to another engine, and archive sealed segments to this one',
      });
    const make = (): Promise<SegmentWriter> => this.#call('create', id, () => this.#inner.create(id, options));
    const inner = await (this.#takenIds?.create(id, make) ?? make());
    const writer = new GuardedWriter(inner, this.#context, id, base, this.#dropWriter);
    this.#writers.add(writer);
    return await this.#checkOrClose(writer, () => {
      const { base: found, end, sealed } = writer.offsets();
      if (found !== base || end !== base || sealed)
        throw this.#violation(`a new segment at ${base} has base ${found}, end ${end}, sealed ${sealed}`, id);
    });
  }

  async recover(id: string, options: { readonly epoch: number; readonly acceptLoss?: boolean }): Promise<Recovered> {
    checkSegmentId(id);
    checkEpoch(options.epoch);
    const recovered = await this.#call('recover', id, () => this.#inner.recover(id, options));
    if (!Number.isSafeInteger(recovered?.end) || recovered.end < 0)
      throw this.#violation(`recover returned end ${String(recovered?.end)}`, id);
    const { end, checkpoint, mayBeShort } = recovered;
    if (checkpoint === undefined || isCheckpoint(checkpoint, end)) return recovered;
    // the checkpoint is optional: the state can be rebuilt from the segment
    this.#context.onCorrected(`recover returned an invalid checkpoint, with end ${end}`, `segment ${id}`);
    return { end, ...(mayBeShort && { mayBeShort }) };
  }

  async ingest(id: string, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    checkSegmentId(id);
    checkOffset(options.base, 'base');
    checkOffset(options.end, 'end');
    checkEpoch(options.epoch);
    checkState(options.state);
    if (options.end < options.base) throw invalid(`end ${options.end} is below base ${options.base}`);
    if (typeof options.uid !== 'string' || options.uid.length < 1 || options.uid.length > 128)
      throw invalid('A uid must have 1 to 128 characters');
    const verified = new VerifiedIngest(options, this.#context.maxBatchBytes);
    const runIngest = (): Promise<IngestResult> =>
      this.#call('ingest', id, () => this.#inner.ingest(id, options, verified.pass(batches)));
    let result: IngestResult;
    try {
      result = await (this.#takenIds?.ingest(id, options.uid, runIngest) ?? runIngest());
    } catch (error) {
      throw verified.sourceError ?? error;
    }
    if (verified.sourceError !== undefined) throw this.#violation('ingest succeeded although its source failed', id);
    const { expected } = verified;
    if (expected !== undefined && (result?.bytes !== expected.bytes || result.crc !== expected.crc))
      throw this.#violation(
        `ingest returned ${result?.bytes} bytes, digest ${result?.crc}; it was given ${expected.bytes}, ${expected.crc}`,
        id,
      );
    if (!isCount(result?.bytes) || !isCount(result.crc))
      throw this.#violation(`ingest returned ${String(result?.bytes)} bytes, digest ${String(result?.crc)}`, id);
    return result;
  }

  async openReader(id: string): Promise<SegmentReader> {
    checkSegmentId(id);
    const inner = await this.#call('open a reader', id, () => this.#inner.openReader(id));
    const reader = new GuardedReader(inner, this.#context, id, false);
    return await this.#checkOrClose(reader, () => {
      if (!reader.offsets().sealed) throw this.#violation('it opened a reader of a segment that is not sealed', id);
    });
  }

  async delete(id: string): Promise<void> {
    checkSegmentId(id);
    await this.#call('delete', id, () => this.#inner.delete(id));
  }

  async list(options: { readonly prefix: string; readonly after?: string; readonly limit: number }): Promise<string[]> {
    const { prefix, after, limit } = options;
    checkPrefix(prefix);
    if (after !== undefined) checkSegmentId(after);
    checkCount(limit, 'limit', MAX_LIST);
    const ids = await this.#call('list', prefix, () => this.#inner.list(options));
    if (!Array.isArray(ids) || ids.length > limit)
      throw this.#violation(`list returned more than ${limit} ids`, prefix);
    let last = after;
    for (const id of ids) {
      if (typeof id !== 'string' || !id.startsWith(prefix) || (last !== undefined && id <= last))
        throw this.#violation(`list returned ${String(id)} with prefix "${prefix}" after ${String(last)}`, prefix);
      last = id;
    }
    return ids;
  }

  async maintain(options: MaintainOptions): Promise<void> {
    if (!(options.requestBudget >= 0)) throw invalid(`${String(options.requestBudget)} is not a valid request budget`);
    await this.#call('run maintenance', 'all', async () => this.#inner.maintain?.(options));
  }

  close(): Promise<void> {
    this.#closing ??= this.#closeOnce();
    return this.#closing;
  }

  async #closeOnce(): Promise<void> {
    this.#context.closed = true;
    try {
      await this.#inner.close();
    } catch (error) {
      throw this.#context.failure(error, 'close', this.#context.instance);
    } finally {
      await Promise.all([...this.#writers].map((writer) => writer.abandon()));
    }
  }

  async #call<T>(what: string, id: string, run: () => Promise<T>): Promise<T> {
    const where = `segment ${id} of ${this.#context.instance}`;
    if (this.#context.closed) throw new StorageError('CLOSED', 'The engine is closed', { where });
    try {
      return await run();
    } catch (error) {
      throw this.#context.failure(error, what, where);
    }
  }

  /** Closes `opened` if the check fails, since the caller never receives it. */
  async #checkOrClose<T extends SegmentReader>(opened: T, check: () => void): Promise<T> {
    try {
      check();
      return opened;
    } catch (error) {
      await opened.close().catch(() => {});
      throw error;
    }
  }

  #violation(what: string, id: string): StorageError {
    const where = `segment ${id} of ${this.#context.instance}`;
    return this.#context.failure(this.#context.violation(what, where), 'answer', where);
  }
}

function isCheckpoint({ at, state }: SegmentCheckpoint, end: number): boolean {
  return isCount(at) && at <= end && state instanceof Uint8Array && state.length <= MAX_STATE_BYTES;
}

function isCount(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0; // checked to be an integer
}
