import { type Frame, f64, type Members, membersOf, u32, WireReader } from './frame.ts';
import { type CoreExports, instantiate } from './module.ts';
import type { AppliedChange, ChangeKind, HardState, LogView, Ready, Status } from './types.ts';
import { wasiImports } from './wasi.ts';

export interface CoreWorld {
  readonly clock: { monotonic(): number };
  /** Source of randomized election timeouts. Each member needs a different sequence. */
  readonly random: { next(): number };
  log?(level: 'info' | 'warn' | 'error', line: string): void;
}

/**
 * The proposal was dropped and will never commit: this member is not the leader, is transferring leadership, or has too
 * many uncommitted entries.
 */
export class ProposalDropped extends Error {
  override readonly name = 'ProposalDropped';
}

/**
 * The core hit an invariant violation, such as a log that lost its tail, and has terminated. No further calls are
 * allowed.
 */
export class CoreFailed extends Error {
  override readonly name = 'CoreFailed';
}

const KINDS: readonly ChangeKind[] = ['add', 'learner', 'remove'];
const ROLES = ['follower', 'candidate', 'leader', 'candidate'] as const;
/**
 * Values of raftpb.MessageType that may be sent before the sync: appends and heartbeats, which the receiver validates.
 * Votes and acknowledgements must wait, because they promise that the sender's state is durable.
 */
const EARLY_MESSAGE_TYPES: ReadonlySet<number> = new Set([3, 8]);
const SNAPSHOT = 7;

const NO_BYTES = new Uint8Array();

/**
 * etcd's Raft state machine for one member. It never blocks or does I/O: `tick`, `step` and `propose` update its state,
 * and `ready` returns the resulting work. It is deterministic for the same calls, clock and random source.
 */
export class Core {
  readonly #exports: CoreExports;
  #failure: CoreFailed | undefined;
  /** The Go runtime's stderr output, which has the reason if it terminates. */
  #stderr = '';

  constructor(log: LogView, world: CoreWorld) {
    const memory = (): ArrayBuffer => this.#exports.memory.buffer;
    let prepared: readonly Uint8Array[] = [];
    const prepare = (parts: readonly Uint8Array[]): number => {
      prepared = parts;
      return lengthOf(parts);
    };
    this.#exports = instantiate({
      wasi_snapshot_preview1: wasiImports(
        {
          // Go rejects a clock value of zero
          nanoseconds: () => BigInt(Math.round(world.clock.monotonic() * 1e6) + 1),
          fill: (into) => {
            for (let i = 0; i < into.length; i++) into[i] = world.random.next() * 256;
          },
          stderr: (text) => {
            this.#stderr = (this.#stderr + text).slice(0, 4096);
          },
        },
        memory,
      ),
      log: {
        first: () => log.first(),
        last: () => log.last(),
        term: (index: number) => numberOf(log.term(index)),
        entries: (from: number, to: number, maxBytes: number) => {
          const found = log.entries(from, to, maxBytes);
          return typeof found === 'string' ? numberOf(found) : prepare(found);
        },
        snapshot: () => {
          const found = log.snapshot();
          if (found === undefined) return -1;
          return prepare([f64(found.index, found.term), ...membersOf(found.members), found.data]);
        },
        take: (at: number) => copy(prepared, memory(), at),
        line: (level: number, at: number, length: number) =>
          world.log?.(
            level === 1 ? 'info' : level === 2 ? 'warn' : 'error',
            Buffer.from(new Uint8Array(memory(), at, length)).toString(),
          ),
      },
    });
    this.#run(() => this.#exports._initialize());
  }

  /**
   * Call once, before anything else, with the member's persisted state and `members` as of `applied`. Times are in
   * ticks.
   */
  start(options: {
    readonly id: number;
    readonly applied: number;
    readonly members: Members;
    readonly hardState?: HardState | undefined;
    readonly electionTicks?: number;
    readonly heartbeatTicks?: number;
  }): void {
    const { id, applied, members, electionTicks = 10, heartbeatTicks = 1 } = options;
    const { term, vote, commit } = options.hardState ?? { term: 0, vote: 0, commit: 0 };
    // an unsynced commit index may have been lost, but everything applied was committed
    this.#call([f64(term, vote, Math.max(commit, applied)), ...membersOf(members)], (core) =>
      core.start(id, applied, electionTicks, heartbeatTicks),
    );
  }

  tick(): void {
    this.#run((core) => core.tick());
  }

  /** Starts an election now instead of after the election timeout. */
  campaign(): void {
    this.#call([], (core) => core.campaign());
  }

  /** Processes a message from another member. Throws if it cannot be decoded. */
  step(message: Uint8Array): void {
    this.#call([message], (core) => core.step());
  }

  /** Proposes all entries in order, or none. @throws ProposalDropped */
  propose(entries: readonly Uint8Array[]): void {
    this.#call(
      entries.flatMap((data) => [u32(data.length), data]),
      (core) => core.propose(),
    );
  }

  /**
   * Proposes a membership change. Only one may be pending: a second one becomes an empty entry, so check the members
   * and retry.
   * @throws ProposalDropped
   */
  change(kind: ChangeKind, id: number, context: Uint8Array = NO_BYTES): void {
    this.#call([context], (core) => core.propose_change(KINDS.indexOf(kind), id));
  }

  /** Call with the data of each committed membership change. */
  applyChange(data: Uint8Array): AppliedChange {
    this.#call([data], (core) => core.apply_change());
    const output = new WireReader(this.#output());
    return {
      members: output.members(),
      kind: KINDS[output.u32()] ?? 'remove',
      id: output.f64(),
      context: output.bytes(),
    };
  }

  /**
   * Requests a linearizable read. `ready` later returns the context with an index that covers everything committed
   * before this call. The request may be dropped if there is no leader, so retry.
   */
  readIndex(context: Uint8Array): void {
    this.#input([context]);
    this.#run((core) => core.read_index());
  }

  /** Transfers leadership once the target has caught up. */
  transfer(to: number): void {
    this.#run((core) => core.transfer(to));
  }

  /** Reports that a message to the member was lost. */
  unreachable(id: number): void {
    this.#run((core) => core.unreachable(id));
  }

  /** Reports whether a snapshot reached the member. Until this is called, the member is sent nothing else. */
  snapshotSent(id: number, ok: boolean): void {
    this.#run((core) => core.snapshot_sent(id, ok ? 1 : 0));
  }

  status(): Status {
    this.#run((core) => core.status());
    const output = new WireReader(this.#output());
    const [term, commit, applied, leader] = [output.f64(), output.f64(), output.f64(), output.f64()];
    const role = ROLES[output.u32()] ?? 'follower';
    const progress: { id: number; match: number; isActive: boolean }[] = [];
    while (!output.isAtEnd) progress.push({ id: output.f64(), match: output.f64(), isActive: output.flag() });
    return { term, commit, applied, leader, role, progress };
  }

  /** The pending work, if any. Call `advance` when it is done, before any other call. */
  ready(): Ready | undefined {
    if (this.#run((core) => core.ready()) === 0) return undefined;
    const output = new WireReader(this.#output());
    return {
      mustSync: output.flag(),
      hardState: output.flag() ? { term: output.f64(), vote: output.f64(), commit: output.f64() } : undefined,
      snapshot: output.flag()
        ? { index: output.f64(), term: output.f64(), members: output.members(), data: output.bytes() }
        : undefined,
      entries: output.list((): Frame => output.frame()),
      messages: output.list(() => {
        const [to, type, bytes] = [output.f64(), output.u32(), output.bytes()];
        return { to, bytes, early: EARLY_MESSAGE_TYPES.has(type), isSnapshot: type === SNAPSHOT };
      }),
      committed: output.flag() ? [output.f64(), output.f64()] : undefined,
      reads: output.list(() => ({ index: output.f64(), context: output.bytes() })),
    };
  }

  advance(): void {
    this.#run((core) => core.advance());
  }

  #call(input: readonly Uint8Array[], call: (core: CoreExports) => number): void {
    this.#input(input);
    const answer = this.#run(call);
    if (answer === 1)
      throw new ProposalDropped('proposal dropped: this member is not the leader, or too many entries are uncommitted');
    if (answer !== 0) throw new Error(`Raft rejected the call: ${Buffer.from(this.#output())}`);
  }

  #input(parts: readonly Uint8Array[]): void {
    const at = this.#run((core) => core.input(lengthOf(parts)));
    copy(parts, this.#exports.memory.buffer, at);
  }

  /** Returns a copy, because the core reuses its output buffer. */
  #output(): Uint8Array {
    const at = this.#exports.output();
    return new Uint8Array(this.#exports.memory.buffer).slice(at, at + this.#exports.output_size());
  }

  #run<T>(call: (core: CoreExports) => T): T {
    if (this.#failure !== undefined) throw this.#failure;
    try {
      return call(this.#exports);
    } catch (cause) {
      const reason =
        /^(?:panic|fatal error): (.*)/m.exec(this.#stderr)?.[1] ?? (cause instanceof Error ? cause.message : 'unknown');
      this.#failure = new CoreFailed(`the Raft core has ended: ${reason}`, { cause });
      throw this.#failure;
    }
  }
}

function numberOf(found: number | 'cut' | 'missing'): number {
  return found === 'cut' ? -1 : found === 'missing' ? -2 : found;
}

function lengthOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, part) => sum + part.length, 0);
}

function copy(parts: readonly Uint8Array[], memory: ArrayBuffer, at: number): void {
  const into = new Uint8Array(memory);
  let next = at;
  for (const part of parts) {
    into.set(part, next);
    next += part.length;
  }
}
