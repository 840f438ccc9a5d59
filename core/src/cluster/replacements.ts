import type { Logger } from '../world.ts';
import { registeredNodes } from './cluster.ts';
import { type DepartureOptions, lossesOfRemoval } from './departure.ts';
import { isSendingHeartbeats } from './member.ts';
import { healthyOf } from './quorums.ts';
import { countSegments } from './replica-census.ts';
import { NODES, type NodeRow, nodeCodec } from './rows.ts';

/** How long a refusal is repeated without a new check, which reads the row of every segment. */
const RECHECK_MS = 5000;

type Options = DepartureOptions & { readonly logger: Logger };

/** Removes members that have returned with an empty disk, if the other nodes have all their records. */
export class Replacements {
  readonly #options: Options;
  readonly #checks = new Map<number, Promise<string | undefined>>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Implements `ClusterOperator.removeReplaced`. */
  async remove(node: number): Promise<string | undefined> {
    const { meta, clock } = this.#options;
    const found = await meta.get(`${NODES}${node}`);
    // a member whose first start failed has no row
    const row: NodeRow = found ? nodeCodec.decode(found.value, found.key) : { session: '', state: 'down' };
    if (row.state === 'removed') return undefined;
    if (row.state === 'up') return 'the cluster has not declared it down';
    const check =
      this.#checks.get(node) ??
      this.#removeUnlessNeeded(node, row, found?.revision ?? 0).finally(() => {
        clock.timer(RECHECK_MS, () => this.#checks.delete(node));
      });
    this.#checks.set(node, check);
    return await check;
  }

  async #removeUnlessNeeded(node: number, row: NodeRow, revision: number): Promise<string | undefined> {
    const { meta, random, logger } = this.#options;
    const key = `${NODES}${node}`;
    const put = async (next: NodeRow): Promise<boolean> => {
      const puts = [{ key, value: nodeCodec.encode(next) }];
      return (await meta.commit({ id: random.uuid(), guards: [{ key, revision }], puts })).ok;
    };
    const segmentsAtRisk = countSegments(await lossesOfRemoval(this.#options, node, await this.#runningNodes()));
    if (segmentsAtRisk > 0) {
      if (revision > 0 && segmentsAtRisk !== row.segmentsAtRisk) await put({ ...row, segmentsAtRisk });
      // no topic names: the waiting node cannot check who may see them
      return `no healthy node has all records of ${segmentsAtRisk} of its segments. Start or repair the other nodes, and see \`robust-server cluster status\``;
    }
    if (!(await put({ session: row.session, state: 'removed' }))) return 'its state has just changed';
    logger.warn({ node }, 'removed a member that has returned with an empty data directory');
    return undefined;
  }

  /** A node that has lost its disk in the same incident may still be listed as up. */
  async #runningNodes(): Promise<number[]> {
    const { meta, clock } = this.#options;
    const listed = healthyOf(await registeredNodes(meta));
    const isRunning = await Promise.all(listed.map((node) => isSendingHeartbeats(meta, node, clock)));
    return listed.filter((_, index) => isRunning[index]);
  }
}
