/** A node's part in keeping the format (docs/decisions/091-format-number.md). */
import { type Clock, type Logger, type Meta, type Random, RobustError } from '@robustmq/core';
import {
  FIRST_FORMAT,
  FORMAT,
  FORMAT_KEY,
  type FormatRow,
  formatCodec,
  isSendingHeartbeats,
  NODES,
  type NodeRow,
  nodeCodec,
  raiseFormat,
  readFormat,
  refuseHigherFormat,
} from '@robustmq/core/internal/cluster';
import { type FollowedRow, FollowedRows, rowsOf } from '@robustmq/core/internal/meta';
import { Loop, type Problem } from '@robustmq/core/internal/runtime';
import type { DataDirectory } from './data-directory.ts';
import type { FormatStatus } from './format-status.ts';

/** Rounds are started by changes in Meta. This one repeats what has failed. */
const RETRY_MS = 2000;

export interface NodeFormatOptions {
  readonly nodeId: number;
  readonly meta: Meta;
  readonly data: Pick<DataDirectory, 'raiseFormat'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * Follows Meta's format and copies it to the data directory. It raises the format once all nodes know a higher one, and
 * stops a node that registers although it does not know the current one.
 */
export class NodeFormat {
  readonly #options: NodeFormatOptions;
  readonly #loop: Loop;
  /** The rows of the other nodes that have not been removed. */
  readonly #others = new Map<number, FollowedRow<NodeRow>>();
  #row: FollowedRows<FormatRow> | undefined;
  #nodeRows: FollowedRows<NodeRow> | undefined;
  #hasStarted = false;

  private constructor(options: NodeFormatOptions) {
    this.#options = options;
    this.#loop = new Loop({ ...options, name: 'format', intervalMs: RETRY_MS, round: () => this.#round() });
  }

  /** Call it before anything is written to Meta. @throws FORMAT_TOO_NEW, NODE_OUTDATED */
  static async open(options: NodeFormatOptions): Promise<NodeFormat> {
    refuseHigherFormat(await readFormat(options.meta), 'meta');
    await refuseOutdatedPeers(options);
    const format = new NodeFormat(options);
    const changed = (): void => format.#loop.run();
    format.#row = await FollowedRows.open({ ...options, prefix: FORMAT_KEY, codec: formatCodec, changed });
    return format;
  }

  /** Only in a cluster. */
  async watchNodes(): Promise<void> {
    const took = (id: string, known: FollowedRow<NodeRow> | undefined): void => {
      if (known === undefined || known.row.state === 'removed') this.#others.delete(Number(id));
      else if (Number(id) !== this.#options.nodeId) this.#others.set(Number(id), known);
    };
    const changed = (): void => this.#loop.run();
    this.#nodeRows = await FollowedRows.open({ ...this.#options, prefix: NODES, codec: nodeCodec, took, changed });
  }

  /** Call it once nothing can refuse the start any more. Never rejects: a node must also start on a full disk. */
  async started(): Promise<void> {
    this.#hasStarted = true;
    await this.#round().catch((err: unknown) =>
      this.#options.logger.warn({ err }, 'the format could not be raised yet'),
    );
  }

  get current(): number {
    return this.#row?.get('')?.format ?? FIRST_FORMAT;
  }

  status(): FormatStatus {
    return { current: this.current, highest: FORMAT, waitsFor: this.#waitsFor() };
  }

  warnings(): Problem[] {
    const waitsFor = this.#waitsFor();
    return [...this.#others].flatMap(([id, { row }]) => {
      if (row.state === 'up' || row.isDisposable === true) return [];
      if (!waitsFor.includes(id) && !this.#isOutdated(row)) return [];
      const why = this.#isOutdated(row)
        ? `its release cannot run in this cluster, which has format ${this.current}`
        : `it is down, and the format stays at ${this.current} until it has started on this release`;
      const detail = `${why}. Start it on this release or, if it is gone, run: robust-server cluster remove ${id} --machine-is-off`;
      return [{ code: 'NODE_OUTDATED', where: `node ${id}`, detail }];
    });
  }

  async close(): Promise<void> {
    await Promise.all([this.#loop.stop(), this.#row?.close(), this.#nodeRows?.close()]);
  }

  #waitsFor(): number[] {
    if (this.current >= FORMAT) return [];
    // a disposable broker that is down does not return
    const isAwaited = ({ format = 0, isStarting, isDisposable, state }: NodeRow): boolean =>
      (format < FORMAT || isStarting === true) && (state === 'up' || isDisposable !== true);
    return [...this.#others].flatMap(([id, { row }]) => (isAwaited(row) ? id : [])).sort((a, b) => a - b);
  }

  #isOutdated({ format = 0 }: NodeRow): boolean {
    return format < this.current;
  }

  async #round(): Promise<void> {
    for (const [id, known] of this.#others)
      if (known.row.state === 'up' && this.#isOutdated(known.row)) await this.#evict(id, known);
    if (this.#hasStarted && this.current < FORMAT && this.#waitsFor().length === 0) await this.#raise();
    await this.#options.data.raiseFormat(this.current);
  }

  /** The guards fail if a node has gone back to its former release since its row was read. */
  async #raise(): Promise<void> {
    const guards = [...this.#others].map(([id, { revision }]) => ({ key: `${NODES}${id}`, revision }));
    const revision = await raiseFormat(this.#options, FORMAT, guards);
    if (revision === undefined) return;
    this.#row?.take('', { format: FORMAT }, revision);
    // a node on its own raises it with its first start, which is no news
    const level = this.#others.size === 0 ? 'debug' : 'info';
    this.#options.logger[level]({ format: FORMAT }, 'the format has risen: nodes that do not know it cannot return');
  }

  /**
   * Such a node passed its own check just before the format rose, or its release has none. Every release stops serving
   * for good when it finds a session in its row that is not its own, and the controller then moves its shards.
   */
  async #evict(node: number, { row, revision }: FollowedRow<NodeRow>): Promise<void> {
    const { meta, random, logger } = this.#options;
    const key = `${NODES}${node}`;
    const value = nodeCodec.encode({ ...row, session: '', state: 'down' });
    const { ok } = await meta.commit({ id: random.uuid(), guards: [{ key, revision }], puts: [{ key, value }] });
    if (ok)
      logger.warn({ node }, 'a node whose release cannot run in this cluster is kept out: start it on this release');
  }
}

/** Their rows also say `up` after all nodes were killed, so only heartbeats tell that they are running. */
async function refuseOutdatedPeers({ meta, clock }: NodeFormatOptions): Promise<void> {
  const outdated: number[] = [];
  for await (const { key, value } of rowsOf(meta, NODES))
    if ((nodeCodec.decode(value, key).format ?? 0) < FIRST_FORMAT) outdated.push(Number(key.slice(NODES.length)));
  const areRunning = await Promise.all(outdated.map((id) => isSendingHeartbeats(meta, id, clock)));
  const running = outdated.find((_, at) => areRunning[at]);
  if (running === undefined) return;
  throw new RobustError('NODE_OUTDATED', `node ${running} runs a release that is too old for a rolling upgrade`, {
    hint: 'Stop all nodes, and start them on this release',
  });
}
