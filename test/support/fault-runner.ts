import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { ClusterNodes, type ClusterOptions, type NodePorts } from './cluster-nodes.ts';
import { seed as defaultSeed } from './seeds.ts';
import { until } from './wait.ts';

export type Fault = 'kill' | 'pause';

export interface FaultSteps {
  readonly faults: readonly Fault[];
  /** The load's counters, which are printed with each fault. */
  readonly counts: () => object;
  /** Gives the node work that the fault could lose, and waits until the load makes progress on all three nodes. */
  before(id: number): Promise<void>;
  /** Waits until the load makes progress without the node. */
  during(id: number, fault: Fault): Promise<void>;
}

export function faultFlags(): { readonly rounds: string; readonly seed: string; readonly only?: string } {
  const text = { type: 'string' } as const;
  const options = { rounds: { ...text, default: '1' }, seed: { ...text, default: String(defaultSeed) }, only: text };
  return parseArgs({ options }).values;
}

/**
 * Shared by the three-node crash scripts: `--rounds` and `--seed`, a cluster on the journal, the faults and the report.
 */
export class FaultRunner {
  readonly nodes: ClusterNodes;
  readonly random: SeededRandom;
  readonly #folder: string;
  readonly #seed: number;
  readonly #rounds: number;
  /** The node that is dead or paused; 0 for none. */
  #down = 0;
  #turn = 0;

  /** Starts the cluster. */
  static async start(name: string, options: Omit<ClusterOptions, 'folder'>): Promise<FaultRunner> {
    const runner = new FaultRunner({ ...options, folder: await mkdtemp(join(tmpdir(), `robust-${name}-`)) });
    await runner.nodes.begin();
    return runner;
  }

  private constructor(options: ClusterOptions) {
    const flags = faultFlags();
    this.#folder = options.folder;
    this.#seed = Number(flags.seed);
    this.#rounds = Number(flags.rounds);
    this.random = new SeededRandom(this.#seed);
    const sets = ['engines.journal.use=journal', 'defaults.engine=journal', ...options.sets];
    this.nodes = new ClusterNodes({ ...options, sets });
    process.on('exit', () => void this.nodes.kill());
    console.log(`seed ${this.#seed}, data and logs in ${this.#folder}`);
  }

  /** The ports of the next node that is up. */
  nextPorts(): NodePorts {
    const up = this.nodes.others(this.#down);
    return this.nodes.portsOf(up[this.#turn++ % up.length]);
  }

  move(topic: string, shard: number, to: number): Promise<void> {
    const request = () => this.nodes.admin(to, 'POST', 'cluster/move', { topic, shard, to });
    return until(`${topic}/${shard} to move to node ${to}`, () => request().then(() => true));
  }

  /** In each round, applies each fault once to each node and then restores the node. */
  async run({ faults, counts, before, during }: FaultSteps): Promise<void> {
    for (let round = 0; round < this.#rounds; round++)
      for (const id of this.nodes.ids)
        for (const fault of faults) {
          await before(id);
          console.log(`${new Date().toISOString()} ${fault} node ${id}; ${JSON.stringify(counts())}`);
          await this.nodes.node(id)[fault]();
          this.#down = id;
          await during(id, fault);
          if (fault === 'kill') await this.nodes.start(id);
          else this.nodes.node(id).resume();
          this.#down = 0;
        }
  }

  /** Prints one line of JSON and exits. A run with violations keeps its data and logs. */
  async finish(counts: object, violations: readonly unknown[] = []): Promise<never> {
    await this.nodes.kill();
    const clean = violations.length === 0;
    if (clean) await rm(this.#folder, { recursive: true });
    const seconds = Math.round(performance.now() / 1000);
    console.log(JSON.stringify({ seed: this.#seed, seconds, ...counts, found: violations.slice(0, 20), clean }));
    // Exit explicitly, because the clients would otherwise keep reconnecting.
    process.exit(clean ? 0 : 1);
  }
}
