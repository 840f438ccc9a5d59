/**
 * Models writers on two nodes, zombie processes, takeovers, copies, deletions, compaction and sweepers on one bucket
 * and one Meta, both of which lose, delay and reorder requests. Time is virtual, and the seed determines everything.
 * Every acknowledged record must be stored exactly once at its offset, and at the end the bucket must contain no
 * unreferenced object.
 */
import {
  decodeRecords,
  encodeBatch,
  forEachBatch,
  isStorageError,
  type SegmentReader,
  type SegmentWriter,
} from '@robustmq/core';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { withBaseOffset } from '../../../../conformance/src/batches.ts';
import { segmentKey } from '../../src/meta/rows.ts';
import { Bucket } from '../support/bucket.ts';
import { SegmentLedger, Violation } from './ledger.ts';
import { type OpenEngine, ORPHAN_GRACE_MS, PART_BYTES, Process, type ProcessWorld } from './process.ts';
import { leaksOf } from './references.ts';

const STEPS = 70;
const SHARDS = 3;
const NODES = [1, 2];
const HOUR_MS = 3_600_000;
/** Enough for a few appends. */
const FILE_BYTES = 1500;
/** Once faults stop, every pending operation must finish within this time. */
const SETTLE_MS = 30_000;

interface Shard {
  readonly name: string;
  epoch: number;
  segments: number;
  /** Oldest first, without deleted segments. */
  readonly chain: SegmentLedger[];
  open: { readonly ledger: SegmentLedger; readonly writer: SegmentWriter } | undefined;
  owner: Process | undefined;
  isBusy: boolean;
}

/** Whether each put creates an object or appends to a file. */
export type StoreKind = 'objects' | 'files';

export interface ModelResult {
  readonly acknowledged: number;
  /** The number of multipart uploads. */
  readonly inParts: number;
  readonly objects: number;
}

/** @throws Violation */
export async function runModel(seed: number, open: OpenEngine, kind: StoreKind = 'objects'): Promise<ModelResult> {
  return await new Model(seed, open, kind).run();
}

class Model {
  readonly #random: SeededRandom;
  readonly #clock = new VirtualClock();
  readonly #meta = new MemoryMeta();
  readonly #world: ProcessWorld;
  readonly #bucket: Bucket;
  readonly #processes: Process[] = [];
  readonly #killed: Process[] = [];
  readonly #shards: Shard[] = [];
  /** Writers of former owners that do not know they were replaced. */
  readonly #formerWriters: { readonly ledger: SegmentLedger; readonly writer: SegmentWriter }[] = [];
  readonly #deleted: string[] = [];
  /** The deleted segments whose deletion was acknowledged. */
  readonly #confirmedDeleted: string[] = [];
  readonly #running = new Map<Promise<void>, string>();
  #violation: Violation | undefined;
  #tags = 0;
  #forks = 0;

  #rounds = 0;

  constructor(seed: number, open: OpenEngine, kind: StoreKind) {
    this.#random = new SeededRandom(seed);
    const fork = (): SeededRandom => new SeededRandom(Math.imul(seed, 7919) + this.#forks++ * 104_729);
    this.#bucket = new Bucket({ clock: this.#clock, random: fork(), minPartBytes: PART_BYTES });
    const modes = ['atomic', 'racy', 'ignored', 'refused'] as const;
    this.#world = {
      clock: this.#clock,
      bucket: this.#bucket,
      meta: this.#meta,
      conditionalCreates: kind === 'files' ? 'atomic' : (modes[seed % modes.length] ?? 'atomic'),
      open,
      fileBytes: kind === 'files' ? FILE_BYTES : undefined,
      fork,
    };
  }

  async run(): Promise<ModelResult> {
    for (const node of NODES) await this.#runToCompletion(this.#start(node));
    for (let i = 0; i < SHARDS; i++)
      this.#shards.push({
        name: `s${i}`,
        epoch: 0,
        segments: 0,
        chain: [],
        open: undefined,
        owner: undefined,
        isBusy: false,
      });
    for (let step = 0; step < STEPS; step++) {
      this.#runRandomAction();
      await this.#clock.advance(this.#random.next() ** 2 * 120);
      this.#check();
    }
    await this.#finish();
    let acknowledged = 0;
    for (const { chain } of this.#shards) for (const ledger of chain) acknowledged += ledger.acknowledged.size;
    return { acknowledged, objects: this.#bucket.objects.size, inParts: this.#bucket.inParts };
  }

  #runRandomAction(): void {
    const draw = this.#random.next();
    const shard = this.#pick(this.#shards);
    if (shard === undefined) return;
    if (shard.open === undefined && !shard.isBusy && draw < 0.8)
      this.#spawn(`takeOver of ${shard.name}`, () => this.#takeOver(shard));
    else if (draw < 0.55) this.#append(shard.open);
    else if (draw < 0.63) this.#append(this.#pick(this.#formerWriters));
    else if (draw < 0.68) this.#spawn(`takeOver of ${shard.name}`, () => this.#takeOver(shard));
    else if (draw < 0.73) this.#spawn(`roll of ${shard.name}`, () => this.#roll(shard));
    else if (draw < 0.79) this.#spawn(`copy of ${shard.name}`, () => this.#copy(shard));
    else if (draw < 0.82) this.#spawn(`delete of ${shard.name}`, () => this.#delete(shard));
    else if (draw < 0.87) this.#spawn(`read of ${shard.name}`, () => this.#read(shard));
    else if (draw < 0.95) this.#spawn('maintain', () => this.#maintain());
    else if (draw < 0.96) this.#outage();
    else if (draw < 0.985) this.#spawn('restart', () => this.#restart(true));
    else this.#spawn('another process', () => this.#restart(false));
  }

  // ---- actions

  #append(open: { readonly ledger: SegmentLedger; readonly writer: SegmentWriter } | undefined): void {
    if (open === undefined) return;
    const { ledger, writer } = open;
    const { end: base, sealed } = writer.offsets();
    if (sealed) return;
    const tag = `t${this.#tags++}`;
    ledger.submit(base, tag);
    const bytes = withBaseOffset(base, encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(tag) }]));
    this.#spawn(`append ${tag} to ${ledger.id}`, async () => {
      try {
        await writer.append([bytes], { base });
      } catch (error) {
        if (isStorageError(error) && error.outcome === 'none') ledger.refused(base, tag);
        return;
      }
      ledger.acknowledge(base, tag);
    });
  }

  async #takeOver(shard: Shard): Promise<void> {
    const owner = this.#pick(this.#alive());
    if (shard.isBusy || owner === undefined) return;
    shard.isBusy = true;
    try {
      const { open } = shard;
      shard.open = undefined;
      if (open !== undefined) this.#formerWriters.push(open);
      const last = shard.chain.at(-1);
      shard.epoch++;
      if (last !== undefined && last.end === undefined) {
        const { end } = await owner.engine.recover(last.id, { epoch: shard.epoch });
        last.ended(end);
      }
      await this.#openNext(shard, owner);
    } finally {
      shard.isBusy = false;
    }
  }

  async #roll(shard: Shard): Promise<void> {
    const { open, owner } = shard;
    if (shard.isBusy || open === undefined || owner === undefined || owner.isDead) return;
    shard.isBusy = true;
    try {
      shard.open = undefined;
      this.#formerWriters.push(open);
      const { end } = await open.writer.seal();
      open.ledger.ended(end);
      await this.#openNext(shard, owner);
    } finally {
      shard.isBusy = false;
    }
  }

  async #openNext(shard: Shard, owner: Process): Promise<void> {
    const base = shard.chain.at(-1)?.end ?? 0;
    const id = `${shard.name}-${String(shard.segments++).padStart(4, '0')}`;
    const state = Buffer.alloc(this.#random.next() < 0.1 ? 20_000 : 10, shard.epoch);
    const writer = await owner.engine.create(id, { base, epoch: shard.epoch, config: {}, state });
    const ledger = new SegmentLedger(id, base);
    shard.chain.push(ledger);
    shard.open = { ledger, writer };
    shard.owner = owner;
  }

  /** Replaces a segment with a copy under another name, as archiving does. */
  async #copy(shard: Shard): Promise<void> {
    const ledger = this.#pick(shard.chain.filter(({ end }) => end !== undefined));
    const owner = this.#pick(this.#alive());
    if (shard.isBusy || ledger?.end === undefined || owner === undefined) return;
    shard.isBusy = true;
    try {
      const { base, end } = ledger;
      const reader = await owner.engine.openReader(ledger.id);
      const id = `${shard.name}-${String(shard.segments++).padStart(4, '0')}`;
      const state = await reader.state();
      const range = { base, end, epoch: shard.epoch, state, uid: `u${this.#tags++}` };
      await owner.engine.ingest(id, range, batchesOf(reader, base, end));
      const copy = new SegmentLedger(id, base);
      for (const [offset, tag] of ledger.acknowledged) copy.acknowledged.set(offset, tag);
      for (const [offset, tags] of ledger.possible) copy.possible.set(offset, tags);
      copy.end = end;
      shard.chain[shard.chain.indexOf(ledger)] = copy;
      this.#deleted.push(ledger.id);
      await owner.engine.delete(ledger.id);
      this.#confirmedDeleted.push(ledger.id);
    } finally {
      shard.isBusy = false;
    }
  }

  async #delete(shard: Shard): Promise<void> {
    const oldest = shard.chain[0];
    const owner = this.#pick(this.#alive());
    if (shard.isBusy || oldest?.end === undefined || owner === undefined || shard.chain.length < 3) return;
    shard.chain.shift();
    this.#deleted.push(oldest.id);
    await owner.engine.delete(oldest.id);
    this.#confirmedDeleted.push(oldest.id);
  }

  async #read(shard: Shard): Promise<void> {
    const ledger = this.#pick(shard.chain.filter(({ end }) => end !== undefined));
    const process = this.#pick(this.#alive());
    if (ledger === undefined || process === undefined) return;
    const reader = await process.engine.openReader(ledger.id);
    ledger.check(await tagsOf(reader), 'during the run');
  }

  async #maintain(): Promise<void> {
    const process = this.#pick(this.#alive());
    if (++this.#rounds % 3 === 0) process?.engine.erasure?.expedite();
    await process?.engine.maintain?.({ requestBudget: 100, signal: new AbortController().signal });
  }

  /** Starts a store outage long enough for retries to time out. */
  #outage(): void {
    this.#bucket.trouble = 'server';
    this.#clock.timer(1000 + this.#random.next() * 3000, () => {
      this.#bucket.trouble = undefined;
    });
  }

  /** Starts a new process for a node. The previous one is either killed or left running as a zombie. */
  async #restart(kill: boolean): Promise<void> {
    const before = this.#pick(this.#alive());
    if (before === undefined) return;
    if (kill) {
      before.kill();
      this.#killed.push(before);
    }
    this.#processes.splice(this.#processes.indexOf(before), 1);
    await this.#start(before.node);
  }

  async #start(node: number): Promise<void> {
    this.#processes.push(await Process.start(this.#world, node));
  }

  // ---- final checks

  async #finish(): Promise<void> {
    for (const process of this.#processes) process.calm();
    // killed processes would wait for Meta forever; none of their requests get through
    for (const { engine } of this.#killed) this.#spawn('close', () => engine.close());
    await this.#waitForPending();
    // one new process per node, which ends all earlier sessions
    const fresh: Process[] = [];
    for (const node of [...NODES, 3])
      await this.#runToCompletion(Process.start(this.#world, node, true).then((process) => void fresh.push(process)));
    const last = fresh.at(-1);
    if (last === undefined) throw new Error('no process could be started');
    for (const shard of this.#shards) {
      const open = shard.chain.at(-1);
      if (open !== undefined && open.end === undefined)
        await this.#runToCompletion(
          last.engine.recover(open.id, { epoch: shard.epoch + 1 }).then(({ end }) => open.ended(end)),
        );
      for (const ledger of shard.chain) await this.#runToCompletion(this.#checkSegment(last, ledger, 'at the end'));
    }
    for (const id of this.#confirmedDeleted)
      if ((await this.#meta.get(segmentKey(id))) !== undefined)
        throw new Violation(`${id} was deleted but has reappeared`);
    for (const id of this.#deleted) await this.#runToCompletion(last.engine.delete(id));
    // let in-flight requests arrive and the sweepers delete garbage; live data must remain
    for (let hours = 0; hours < 8; hours++) {
      for (const { engine } of fresh)
        await this.#runToCompletion(
          engine.maintain?.({ requestBudget: 10_000, signal: new AbortController().signal }) ?? Promise.resolve(),
        );
      await this.#clock.advance(HOUR_MS + ORPHAN_GRACE_MS);
      this.#check();
    }
    for (const { chain } of this.#shards)
      for (const ledger of chain) await this.#runToCompletion(this.#checkSegment(last, ledger, 'after housekeeping'));
    const segments = this.#shards.flatMap(({ chain }) => chain.map(({ id }) => id));
    const leaks = await leaksOf(this.#meta, this.#bucket, segments);
    if (leaks.length > 0) throw new Violation(`leaked in the store or in Meta: ${leaks.join(', ')}`);
    // the marker has the same contents whichever process writes it
    const overwritten = this.#bucket.overwritten.find(({ key }) => !/\/(probe\/.*|medium)$/.test(key));
    if (overwritten !== undefined)
      throw new Violation(`an object was overwritten by another writer: ${overwritten.key}`);
    for (const { engine } of fresh) await this.#runToCompletion(engine.close());
  }

  async #checkSegment({ engine }: Process, ledger: SegmentLedger, when: string): Promise<void> {
    const reader = await engine.openReader(ledger.id);
    ledger.check(await tagsOf(reader), when);
    await reader.close();
  }

  async #waitForPending(): Promise<void> {
    for (let waited = 0; this.#running.size > 0 && waited < SETTLE_MS; waited += 500) await this.#clock.advance(500);
    this.#check();
    if (this.#running.size > 0)
      throw new Violation(`these operations did not finish: ${[...this.#running.values()].join(', ')}`);
  }

  /** Advances the clock until the work is done. */
  async #runToCompletion(work: Promise<void>): Promise<void> {
    let outcome: { readonly error?: unknown } | undefined;
    work.then(
      () => {
        outcome = {};
      },
      (error: unknown) => {
        outcome = { error };
      },
    );
    for (let waited = 0; outcome === undefined && waited < SETTLE_MS; waited += 20) await this.#clock.advance(20);
    if (outcome === undefined) throw new Violation('a call did not finish');
    if (outcome.error !== undefined)
      throw outcome.error instanceof Violation
        ? outcome.error
        : new Violation(`a call failed with no faults injected: ${String(outcome.error)}`, { cause: outcome.error });
  }

  #spawn(what: string, action: () => Promise<void>): void {
    const running = action()
      .catch((error: unknown) => {
        // failures caused by faults are retried later; violations are reported
        if (error instanceof Violation) this.#violation ??= error;
        else if (isStorageError(error, 'CORRUPT', 'SEGMENT_LOST', 'FORMAT_TOO_NEW'))
          this.#violation ??= new Violation(`during the run: ${error.message}`, { cause: error });
        else if (!isStorageError(error))
          this.#violation ??= new Violation(`untyped error: ${String(error)}`, { cause: error });
      })
      .finally(() => void this.#running.delete(running));
    this.#running.set(running, what);
  }

  #check(): void {
    if (this.#violation !== undefined) throw this.#violation;
  }

  #alive(): Process[] {
    return this.#processes.filter(({ isDead }) => !isDead);
  }

  #pick<T>(from: readonly T[]): T | undefined {
    return from[Math.floor(this.#random.next() * from.length)];
  }
}

async function* batchesOf(reader: SegmentReader, base: number, end: number): AsyncGenerator<Uint8Array> {
  for (let from = base; from < end;) {
    const { bytes, next } = await reader.read(from, { maxBytes: 4096 });
    if (bytes.length > 0) yield bytes;
    if (next <= from) return;
    from = next;
  }
}

async function tagsOf(reader: SegmentReader): Promise<{ offset: number; tag: string }[]> {
  const { base, end } = reader.offsets();
  const found: { offset: number; tag: string }[] = [];
  for await (const bytes of batchesOf(reader, base, end))
    forEachBatch(bytes, (header, position) => {
      for (const { offset, value } of decodeRecords(bytes.subarray(position, position + header.bytes)))
        found.push({ offset, tag: Buffer.from(value ?? '').toString() });
    });
  return found;
}
