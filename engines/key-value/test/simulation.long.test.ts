import assert from 'node:assert/strict';
import { isStorageError, type OpenEngineInstance, type StorageEngine } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { test } from 'vitest';
import {
  batchAt,
  CREATE,
  dataKeys,
  drive,
  type Link,
  maintain,
  openOn,
  SMALLEST_LIMITS,
  TIMEOUT_MS,
} from './instance.ts';
import { MemoryStore } from './memory-store.ts';

const SEEDS = process.env.ROBUST_CONFORMANCE_WHOLE === undefined ? 8 : 150;
const NODES = [1, 2, 3];
const FAULTS = ['refused', 'lost', 'late', 'failed and late', 'failed but applied', 'unanswered'] as const;
const STEPS = 20;
const COPY_END = 3;

/** What the callers have been told about a segment. */
interface Segment {
  readonly id: string;
  acknowledged: number;
  /** The first offset that was refused with outcome none. */
  refused: number;
  readonly ends: Set<number>;
  creators: number;
  /** Calls that may still create it. */
  creating: number;
  mayBeDeleted: boolean;
  isAbsent: boolean;
}

test.each([...Array(SEEDS).keys()])(
  'three nodes keep their promises through lost, late and failed calls, seed %i',
  async (seed) => {
    const world = new World(seed);
    await drive(world.clock, world.run());
  },
);

class World {
  readonly clock = new VirtualClock();
  readonly #random: SeededRandom;
  readonly #store = new MemoryStore();
  readonly #segments: Segment[] = [];
  readonly #nodes = new Map<number, { readonly instance: OpenEngineInstance; readonly kill: () => void }>();
  #faultRate = 0;
  #epoch = 1;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    if (seed % 2 === 1) this.#store.limits = SMALLEST_LIMITS;
  }

  async run(): Promise<void> {
    await Promise.all(NODES.map((node) => this.#restart(node)));
    this.#faultRate = 0.03;
    await Promise.all(
      [...NODES, ...NODES].map(async (node, worker) => {
        for (let step = 0; step < STEPS; step++) {
          if (worker < NODES.length && this.#below(15) === 0) await this.#restart(node);
          await this.#step(this.#engine(node)).catch(tolerate);
          await this.#wait(50);
        }
      }),
    );
    this.#faultRate = 0;
    await sleep(this, 100 * TIMEOUT_MS);
    for (const node of NODES) await maintain(this.#engine(node));
    assert.ok(this.#segments.some(({ acknowledged }) => acknowledged > 0));
    for (const segment of this.#segments) await this.#verifyAndDelete(segment);
    assert.deepEqual(dataKeys(this.#store), []);
    for (const { instance } of this.#nodes.values()) assert.equal(instance.health.status, 'ok');
    assert.equal(this.clock.pending, 0);
  }

  async #step(engine: StorageEngine): Promise<void> {
    const recent = this.#segments.at(-1 - this.#below(4));
    const choice = this.#below(10);
    if (recent === undefined || choice < 3) await this.#write(engine, this.#newSegment());
    else if (choice < 5) {
      const segment = this.#newSegment();
      await Promise.all([engine, this.#engine()].map((each) => this.#copy(each, segment).catch(tolerate)));
    } else if (choice < 8) await this.#recover(engine, recent);
    else if (choice < 9) await maintain(engine);
    else if (recent.creating === 0) {
      recent.mayBeDeleted = true;
      await engine.delete(recent.id);
      recent.isAbsent = true;
    }
  }

  async #write(engine: StorageEngine, segment: Segment): Promise<void> {
    segment.creating++;
    const writer = await engine.create(segment.id, CREATE).finally(() => segment.creating--);
    segment.creators++;
    const appends: Promise<void>[] = [];
    for (let base = 0; base < 30; base++) {
      appends.push(
        writer.append([batchOf(segment.id, base)], { base }).then(
          ({ next }) => {
            segment.acknowledged = next;
          },
          (error) => {
            tolerate(error);
            if (error.outcome === 'none') segment.refused = Math.min(segment.refused, base);
          },
        ),
      );
      await this.#wait(10);
    }
    await Promise.all(appends);
    if (this.#below(2) === 0) segment.ends.add((await writer.seal()).end);
  }

  async #copy(engine: StorageEngine, segment: Segment): Promise<void> {
    async function* batches(): AsyncGenerator<Uint8Array> {
      for (let base = 0; base < COPY_END; base++) yield batchOf(segment.id, base);
    }
    segment.ends.add(COPY_END);
    segment.creating++;
    await engine
      .ingest(segment.id, { ...CREATE, end: COPY_END, uid: this.#random.uuid() }, batches())
      .finally(() => segment.creating--);
    segment.creators++;
  }

  async #recover(engine: StorageEngine, segment: Segment): Promise<void> {
    const { creators, creating, isAbsent } = segment;
    try {
      segment.ends.add((await engine.recover(segment.id, { epoch: ++this.#epoch })).end);
      assert.ok(!isAbsent, `${segment.id} has come back`);
    } catch (error) {
      if (!isStorageError(error, 'SEGMENT_UNKNOWN')) throw error;
      assert.ok(creators === 0 || segment.mayBeDeleted, `${segment.id} is lost`);
      if (creating === 0) segment.isAbsent = true;
    }
  }

  async #verifyAndDelete(segment: Segment): Promise<void> {
    const { id, ends, acknowledged, refused, creators } = segment;
    await this.#recover(this.#engine(), segment);
    const [end = acknowledged] = ends;
    assert.ok(creators <= 1, `${id} was created twice`);
    assert.ok(ends.size <= 1, `${id} has the ends ${[...ends]}`);
    assert.ok(acknowledged <= end && end <= refused, `${id} ends at ${end}, outside ${acknowledged} to ${refused}`);
    if (segment.isAbsent) return;
    const { bytes } = await (await this.#engine().openReader(id)).read(0, { maxBytes: 1_000_000 });
    assert.ok(Buffer.concat(Array.from({ length: end }, (_, base) => batchOf(id, base))).equals(bytes), id);
    await this.#engine().delete(id);
  }

  /** The calls that the previous process has sent may still arrive. */
  async #restart(node: number): Promise<void> {
    this.#nodes.get(node)?.kill();
    let isKilled = false;
    const link: Link = (call) => (isKilled ? Promise.reject(new Error('killed')) : this.#send(call));
    const instance = await openOn(this.#store, link, { clock: this.clock, random: this.#random, node }).catch(tolerate);
    if (instance === undefined) return this.#restart(node);
    const kill = (): void => {
      isKilled = true;
      void instance.close();
    };
    this.#nodes.set(node, { instance, kill });
  }

  async #send<T>(call: () => Promise<T>): Promise<T> {
    const fault = this.#random.next() < this.#faultRate ? FAULTS[this.#below(FAULTS.length)] : undefined;
    await this.#wait(3);
    if (fault === undefined) return call().then((result) => this.#wait(3).then(() => result));
    if (fault === 'late' || fault === 'failed and late') void this.#wait(6 * TIMEOUT_MS).then(call);
    if (fault === 'failed but applied' || fault === 'unanswered') await call();
    if (fault === 'refused' || fault.startsWith('failed')) throw new Error(fault);
    return new Promise(() => {});
  }

  #newSegment(): Segment {
    const segment: Segment = {
      id: `s-${this.#segments.length}`,
      acknowledged: 0,
      refused: Number.POSITIVE_INFINITY,
      ends: new Set(),
      creators: 0,
      creating: 0,
      mayBeDeleted: false,
      isAbsent: false,
    };
    this.#segments.push(segment);
    return segment;
  }

  #engine(node = 1 + this.#below(NODES.length)): StorageEngine {
    return this.#nodes.get(node)?.instance.engine ?? assert.fail(`no node ${node}`);
  }

  #wait(maxMs: number): Promise<void> {
    return sleep(this, this.#random.next() * maxMs);
  }

  #below(limit: number): number {
    return Math.floor(this.#random.next() * limit);
  }
}

/** Some take several calls in a store with limits. */
function batchOf(id: string, base: number): Uint8Array {
  return batchAt(base, id.repeat(base % 8 === 1 ? 6000 : 1));
}

function tolerate(error: unknown): undefined {
  if (!isStorageError(error, 'IO_ERROR', 'TIMEOUT', 'FENCED', 'WRITER_FAILED', 'CLOSED', 'SEGMENT_EXISTS')) throw error;
  return undefined;
}
