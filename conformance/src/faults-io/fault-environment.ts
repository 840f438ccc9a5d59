import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type FileSystem,
  type Meta,
  nodeFileSystem,
  type OpenEngineInstance,
  type StorageEngine,
} from '@robustmq/core';
import {
  type DiskImage,
  FaultPlan,
  faultyFileSystem,
  type StepFault,
  type StepKind,
} from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import type { EngineFactory, EngineHarness } from '../check.ts';
import { writeImage } from '../faults/write-image.ts';
import type { FlakyLink, LinkFault } from '../faults-net/flaky-link.ts';
import { withTimeout } from './ledger.ts';

/** The environment for one run of a workload, with a way to inject a fault into one I/O step. */
export interface FaultEnvironment {
  /** Prefix for the ids of its segments. */
  readonly prefix: string;
  /** Number of steps so far: operations that change files, operations of the given kinds, or requests. */
  steps(of?: readonly StepKind[]): number;
  /** Injects a fault into the `nth` step from now. @returns a function that counts how often it was triggered */
  arm(nth: number, fault: StepFault): () => number;
  open(): Promise<StorageEngine>;
  /** Stops injecting faults. */
  heal(): void;
  /** Reopens the engine after it was closed or, with `crash`, after abandoning it. */
  reopen(crash: boolean): Promise<StorageEngine>;
  dispose(): Promise<void>;
}

/** The disk image and Meta that an instance left behind. */
export interface StoredState {
  readonly image: DiskImage;
  readonly meta: Meta;
}

/**
 * A private directory with faults injected into `ctx.fs`. It starts empty or as a copy of what another instance left.
 */
export class DirectoryEnvironment implements FaultEnvironment {
  readonly prefix = '';
  readonly plan: FaultPlan = new FaultPlan();
  readonly #workshop: EngineFactory;
  readonly #meta: Meta;
  readonly #dir: Promise<string>;
  #first: Opened | undefined;
  readonly #all: OpenEngineInstance[] = [];

  constructor(workshop: EngineFactory, medium?: StoredState) {
    this.#workshop = workshop;
    this.#meta = medium?.meta ?? new MemoryMeta();
    this.#dir = makeDirectory(workshop.definition.name, medium?.image);
  }

  steps(of?: readonly StepKind[]): number {
    return of === undefined ? this.plan.steps() : of.reduce((sum, kind) => sum + this.plan.steps(kind), 0);
  }

  arm(nth: number, fault: StepFault): () => number {
    return this.plan.failStep(nth, fault);
  }

  async open(): Promise<StorageEngine> {
    this.#first = await this.#open(faultyFileSystem(nodeFileSystem, this.plan));
    return this.#first.instance.engine;
  }

  heal(): void {
    this.plan.release();
  }

  async reopen(crash: boolean): Promise<StorageEngine> {
    if (crash) {
      await this.plan.cut();
      await this.#first?.unlock();
    }
    return (await this.#open(nodeFileSystem)).instance.engine;
  }

  async dispose(): Promise<void> {
    // closing an abandoned instance only releases its threads and descriptors
    await Promise.all(this.#all.map((instance) => withTimeout('close', instance.close()).catch(() => {})));
    await rm(await this.#dir, { recursive: true, force: true });
  }

  async #open(fs: FileSystem): Promise<Opened> {
    const opened = await this.#workshop.open({ dir: await this.#dir, meta: this.#meta, fs });
    this.#all.push(opened.instance);
    return opened;
  }
}

/**
 * Injects faults into the requests of an engine that talks to a service. All runs share one harness, so they must not
 * overlap.
 */
export class LinkEnvironment implements FaultEnvironment {
  readonly prefix: string;
  readonly #harness: EngineHarness;
  readonly #link: FlakyLink;
  readonly #before: number;

  constructor(harness: EngineHarness, link: FlakyLink, run: number) {
    // unique across all runs on this harness, including those with other kinds of fault
    this.prefix = `r${link.requests}-${run}-`;
    this.#harness = harness;
    this.#link = link;
    this.#before = link.requests;
  }

  steps(): number {
    return this.#link.requests - this.#before;
  }

  arm(nth: number, { how, forMs, every }: StepFault): () => number {
    return this.#link.fail(nth, {
      how: LINK_FAULTS[how],
      ...(forMs === undefined ? {} : { forMs }),
      ...(every === undefined ? {} : { every }),
    });
  }

  open(): Promise<StorageEngine> {
    return this.reopen(false);
  }

  heal(): void {
    this.#link.heal();
  }

  async reopen(crash: boolean): Promise<StorageEngine> {
    await this.#harness.reopen({ crash });
    return this.#harness.engine;
  }

  async dispose(): Promise<void> {
    this.heal();
  }
}

async function makeDirectory(name: string, image?: DiskImage): Promise<string> {
  const dir = await mkdtemp(join(tmpdir(), `robust-${name}-`));
  if (image !== undefined) await writeImage(image, dir);
  return dir;
}

type Opened = Awaited<ReturnType<EngineFactory['open']>>;

const LINK_FAULTS: Readonly<Record<StepFault['how'], LinkFault['how']>> = {
  error: 'refuse',
  short: 'cut',
  forgotten: 'cut',
  lost: 'drop-reply',
  held: 'delay',
  late: 'delay',
};
