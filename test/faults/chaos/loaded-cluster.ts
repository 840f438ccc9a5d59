import { mkdir } from 'node:fs/promises';
import { ClusterNodes, type ClusterOptions } from '../../support/cluster-nodes.ts';
import { until } from '../../support/wait.ts';
import { History } from '../crash/history.ts';
import { Workload } from './workload.ts';

/** Small segments and frequent maintenance, so that rolling, merging and deleting are part of the run. */
const SETTINGS = [
  'engines.journal={use: journal, checkpointBytes: 1048576, slowAppendMs: 1000}',
  'defaults.segment.bytes=200000',
  'storage.deleteGraceMs=1000',
  'storage.maintenanceIntervalMs=500',
  'node.drainTimeoutMs=5000',
];

/** Three nodes, their clients, and the history that checks what the clients saw. */
export class LoadedCluster {
  readonly folder: string;
  readonly nodes: ClusterNodes;
  readonly history: History = new History();
  readonly workload: Workload;

  constructor(seed: number, options: ClusterOptions) {
    this.folder = options.folder;
    this.nodes = new ClusterNodes({ ...options, sets: [...SETTINGS, ...options.sets] });
    this.workload = new Workload(this.nodes, this.history, seed);
  }

  /** Starts the nodes, and the load on one topic for each engine. */
  async start(engines: readonly string[]): Promise<void> {
    await mkdir(this.folder, { recursive: true });
    await this.nodes.begin();
    for (const engine of engines) await this.workload.add(engine);
    await this.workload.waitUntilServed();
  }

  /** Gives each node a shard of every topic that can move. */
  async spreadShards(): Promise<void> {
    await Promise.all(['journal', 's3'].map((engine) => this.workload.moveTo(engine, ...this.nodes.ids)));
    await this.workload.waitUntilServed();
  }

  /** Waits until all nodes are ready, and all topics are served to their writers and subscribers. */
  async waitForService(): Promise<void> {
    await this.workload.waitUntilServed();
    for (const id of this.nodes.ids)
      await until(`node ${id} to be ready`, () => this.nodes.admin(id, 'GET', '/readyz').then(() => true));
    await this.workload.waitUntilDelivered('all');
  }

  /** Checks that service returns, and that everything acknowledged so far can be read. */
  async check(): Promise<void> {
    await this.waitForService();
    await this.workload.check();
    this.#throwViolations();
  }

  /** Ends the load, and checks every topic from its first offset. */
  async finish(): Promise<void> {
    await this.workload.finish();
    this.history.checkLogs();
    this.#throwViolations();
  }

  async close(): Promise<void> {
    this.workload.abort();
    await this.nodes.close();
  }

  #throwViolations(): void {
    const lines = this.history.violations.map(({ anomaly, detail }) => `${anomaly}: ${detail}`);
    if (lines.length > 0) throw new Error(lines.join('\n'));
  }
}
