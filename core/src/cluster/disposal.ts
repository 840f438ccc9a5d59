/** How disposable brokers leave a cluster. */
import type { Cluster } from '../membership/cluster.ts';
import { DEFAULT_REMOVE_AFTER_MS, deleteRowsOf, removeDisposable } from '../membership/disposable-rows.ts';
import type { NodeRow } from '../membership/rows.ts';
import type { Meta } from '../meta/port.ts';
import { Loop } from '../runtime/async/loop.ts';
import { sleep } from '../runtime/async/sleep.ts';
import type { Clock, Counter, Logger, Metrics, Random } from '../runtime/world.ts';

const INTERVAL_MS = 1000;
const HANDOVER_POLL_MS = 50;

export interface DisposalOptions {
  readonly cluster: Cluster;
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** On the controller, removes the disposable brokers that stay down, and deletes the rows of removed ones. */
export class Disposal {
  readonly #options: DisposalOptions;
  readonly #loop: Loop;
  /** Since when this node has seen each broker down, in monotonic ms. */
  #down = new Map<number, { readonly session: string; readonly since: number }>();
  readonly #removals: Counter;

  constructor(options: DisposalOptions) {
    const { cluster, clock, logger, metrics } = options;
    this.#options = options;
    this.#removals = metrics.counter(
      'robust_cluster_disposable_removals_total',
      'Disposable brokers whose rows this node, as the controller, has deleted after a stop or a failure',
    );
    metrics.gauge(
      'robust_cluster_disposable_brokers',
      'Disposable brokers that send heartbeats',
      () => cluster.living().filter(({ isDisposable }) => isDisposable).length,
    );
    this.#loop = new Loop({ name: 'disposal', intervalMs: INTERVAL_MS, clock, logger, round: () => this.#round() });
  }

  start(): void {
    this.#loop.start();
  }

  stop(): Promise<void> {
    return this.#loop.stop();
  }

  async #round(): Promise<void> {
    const { cluster, logger } = this.#options;
    const brokers = [...cluster.nodes()].flatMap(([id, row]) => (row.isDisposable ? { node: Number(id), row } : []));
    // every node keeps the times, so that a new controller need not start again
    this.#trackDown(brokers);
    for (const { node, row } of brokers) {
      if (!cluster.isController) return;
      const isDue = (current: NodeRow): boolean => this.#isDue(node, current);
      if (isDue(row) && (await removeDisposable(this.#options, node, isDue)))
        logger.info({ node }, 'removed a disposable broker that stayed down');
      // A broker's rows are deleted in a later round than its removal, when its last commits have been applied.
      if (row.state !== 'removed') continue;
      await deleteRowsOf(this.#options, node);
      this.#removals.value++;
    }
  }

  #trackDown(brokers: readonly { readonly node: number; readonly row: NodeRow }[]): void {
    const before = this.#down;
    const now = this.#options.clock.monotonic();
    this.#down = new Map();
    for (const { node, row } of brokers) {
      const known = before.get(node);
      if (row.state === 'down')
        this.#down.set(node, known?.session === row.session ? known : { session: row.session, since: now });
    }
  }

  #isDue(node: number, { state, session, removeAfterMs = DEFAULT_REMOVE_AFTER_MS }: NodeRow): boolean {
    const down = this.#down.get(node);
    return (
      state === 'down' && down?.session === session && this.#options.clock.monotonic() - down.since >= removeAfterMs
    );
  }
}

/** Implements `ClusterOperator.handOverShards`. */
export async function handOverShards(
  { cluster, clock }: Pick<DisposalOptions, 'cluster' | 'clock'>,
  timeoutMs: number,
): Promise<void> {
  const until = clock.monotonic() + timeoutMs;
  const { node: self } = cluster;
  await cluster.markDraining();
  const ownsShards = (): boolean => cluster.owned.countOf(self) > 0;
  const hasSuccessor = (): boolean => cluster.upBrokers().some(({ isDraining }) => !isDraining);
  while (clock.monotonic() < until && hasSuccessor() && ownsShards()) await sleep({ clock }, HANDOVER_POLL_MS);
}
