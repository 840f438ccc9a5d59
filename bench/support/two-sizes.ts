/** The runner of the benchmarks that compare a node's costs at one size and at ten times that size. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Ports, ServerProcess, type StartOptions } from '../../test/support/server-process.ts';
import { waitUntilIdle } from './idle.ts';
import { machineFacts } from './machine.ts';
import { allowProfiles, printProfile } from './profile.ts';
import { selectByName } from './select.ts';
import { usageOf } from './usage.ts';

/** Shorter times are noise, because the kernel counts in steps of 10 ms. */
const MIN_SECONDS = 0.05;

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string' },
    scale: { type: 'string', default: '1' },
    profile: { type: 'boolean', default: false },
  },
});

type NodeOptions = Omit<StartOptions, 'data'> | undefined;

interface Cost {
  readonly seconds: number;
  readonly megabytes: number;
  readonly failure?: string | undefined;
}

export interface Comparison {
  /** Describes what `count` counts. */
  readonly what: string;
  readonly count: number;
  /** The most that a step's CPU time may grow. */
  readonly maxFactor: number;
  options(count: number, folder: string): NodeOptions | Promise<NodeOptions>;
  run(node: MeasuredNode, count: number): Promise<void>;
}

/** Runs the entries that `--only` selects, and exits. */
export async function runSelected<T>(
  all: Readonly<Record<string, T>>,
  run: (name: string, one: T) => Promise<void>,
): Promise<never> {
  if (!(Number(flags.scale) > 0)) throw new Error('--scale must be a positive number');
  if (flags.profile) allowProfiles();
  console.log(await machineFacts(tmpdir()));
  for (const [name, one] of selectByName(all, flags.only)) await run(name, one);
  // exit explicitly: client connections to the stopped nodes may still be open
  process.exit();
}

/** Prints the costs of each step at both sizes. Sets the exit code if a step failed or grew too much. */
export async function compareSizes(name: string, { what, count, maxFactor, options, run }: Comparison): Promise<void> {
  const size = Math.ceil(count * Number(flags.scale));
  console.log(`\n${name}: ${size} and ${10 * size} ${what}`);
  const costsAt = (at: number): Promise<ReadonlyMap<string, Cost>> =>
    withNode(
      (folder) => options(at, folder),
      (node) => run(node, at),
      flags.profile && at > size,
    );
  const small = await costsAt(size);
  for (const [step, large] of await costsAt(10 * size)) print(step, small.get(step) ?? large, large, maxFactor);
}

/** Runs `work` on a new node. @returns the costs of the steps that it measured */
export async function withNode(
  optionsIn: (folder: string) => NodeOptions | Promise<NodeOptions>,
  work: (node: MeasuredNode) => Promise<void>,
  isProfiled = false,
): Promise<ReadonlyMap<string, Cost>> {
  const folder = await mkdtemp(join(tmpdir(), 'robust-two-sizes-'));
  const node = new MeasuredNode({ data: join(folder, 'data'), ...(await optionsIn(folder)) }, isProfiled);
  try {
    await node.process.ready();
    await work(node);
    return node.costs;
  } catch (error) {
    console.error(node.process.log);
    throw error;
  } finally {
    await node.process.kill();
    await rm(folder, { recursive: true });
  }
}

export class MeasuredNode {
  process: ServerProcess;
  readonly costs: Map<string, Cost> = new Map();
  readonly #options: StartOptions;
  readonly #isProfiled: boolean;

  constructor(options: StartOptions, isProfiled: boolean) {
    this.process = new ServerProcess(options);
    this.#options = options;
    this.#isProfiled = isProfiled;
  }

  get ports(): Ports {
    return this.process.ports;
  }

  idle(): Promise<void> {
    return waitUntilIdle(this.process.pid);
  }

  /** If `work` fails, the step is reported as failed and the run continues. */
  async measure(step: string, work: () => Promise<unknown>): Promise<void> {
    const { pid } = this.process;
    const timed = (): Promise<void> => this.#record(step, usageOf(pid).seconds, work);
    if (!this.#isProfiled) return await timed();
    console.log(step);
    await printProfile([pid], timed);
  }

  /** Kills the node with SIGKILL, and measures its startup together with `work`. */
  async measureRestart(step: string, work: () => Promise<unknown>): Promise<void> {
    await this.process.kill();
    this.process = new ServerProcess(this.#options);
    await this.process.ready();
    await this.#record(step, 0, work);
  }

  async #record(step: string, secondsBefore: number, work: () => Promise<unknown>): Promise<void> {
    const failure = await work().then(() => undefined, String);
    const { seconds, residentBytes } = usageOf(this.process.pid);
    this.costs.set(step, { seconds: seconds - secondsBefore, megabytes: residentBytes / 1e6, failure });
  }
}

function print(step: string, small: Cost, large: Cost, maxFactor: number): void {
  const factor = Math.max(large.seconds, MIN_SECONDS) / Math.max(small.seconds, MIN_SECONDS);
  const both = (of: 'seconds' | 'megabytes', digits: number): string =>
    [small, large].map((cost) => cost[of].toFixed(digits).padStart(7)).join('');
  const failure = small.failure ?? large.failure;
  const slowdown = factor > maxFactor ? `  MORE THAN ${maxFactor} TIMES` : '';
  const verdict = failure === undefined ? slowdown : `  FAILED: ${failure}`;
  const times = `${both('seconds', 2)} s${factor.toFixed(1).padStart(7)} times`;
  console.log(`  ${step.padEnd(28)}${times}${both('megabytes', 0)} MB${verdict}`);
  if (verdict !== '') process.exitCode = 1;
}
