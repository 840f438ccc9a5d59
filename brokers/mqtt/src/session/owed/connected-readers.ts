/** Asks the nodes of connected clients for their positions, because the stored ones may be a day old. */
import { valueService } from '@robustmq/broker-common/internal/state';
import type { BrokerContext } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { Pace } from '@robustmq/core/internal/runtime';
import { nodeOf } from '../connection-id.ts';
import type { Positions, StoredShardOffset } from '../records.ts';
import type { ConnectedReader } from '../session-channel.ts';
import type { SessionHost } from '../session-host.ts';
import { shardOf } from '../sessions.ts';

const MAX_CONNECTIONS_PER_CALL = 1000;
const CALL_TIMEOUT_MS = 20_000;

interface Request {
  readonly connections: readonly string[];
  /** For each shard, the end of the records that are deleted. Absent to end the sessions. */
  readonly ends?: readonly StoredShardOffset[];
}

/** The connections that are behind, with their positions in those shards; or the connections that were ended. */
type Response = (readonly [connection: string, positions?: Positions])[];

type Context = Pick<BrokerContext, 'clock' | 'nodes' | 'node' | 'instance'>;
type Host = Pick<SessionHost, 'connected' | 'isCluster'>;

export class ConnectedReaders {
  readonly close: () => void;
  readonly #ctx: Context;
  readonly #host: Host;
  readonly #service: Service<Request, Response>;

  constructor(ctx: Context, host: Host) {
    this.#ctx = ctx;
    this.#host = host;
    this.#service = valueService(ctx.nodes, `${ctx.instance}.owed-connected`);
    this.close = this.#service.serve((request) => this.#answer(request));
  }

  /** The positions of the connections that have not passed `ends`. @throws if a node does not answer */
  async behind(connections: readonly string[], ends: readonly StoredShardOffset[]): Promise<Map<string, Positions>> {
    const found = await this.#ask({ connections, ends });
    return new Map(found.flatMap(([connection, positions]) => (positions ? [[connection, positions]] : [])));
  }

  /** Disconnects the clients and ends their sessions. @returns how many were still connected */
  async end(connections: readonly string[]): Promise<number> {
    return (await this.#ask({ connections })).length;
  }

  async #ask(request: Request): Promise<Response> {
    const found: Response = [];
    for (const [node, all] of Map.groupBy(request.connections, nodeOf))
      for (let at = 0; at < all.length; at += MAX_CONNECTIONS_PER_CALL) {
        const part = { ...request, connections: all.slice(at, at + MAX_CONNECTIONS_PER_CALL) };
        const isHere = !this.#host.isCluster || node === this.#ctx.node.id;
        found.push(
          ...(await (isHere ? this.#answer(part) : this.#service.call(node, part, { timeoutMs: CALL_TIMEOUT_MS }))),
        );
      }
    return found;
  }

  async #answer({ connections, ends }: Request): Promise<Response> {
    const pace = new Pace(this.#ctx.clock);
    const endOf = new Map(ends?.map((place) => [shardOf(place), place[2]]));
    const found: Response = [];
    for (const connection of connections) {
      await pace.step();
      const session = this.#host.connected.get(connection);
      if (session === undefined) continue;
      if (ends === undefined) {
        session.overtaken();
        found.push([connection]);
      } else {
        const positions = positionsIfBehind(session, endOf);
        if (positions !== undefined) found.push([connection, positions]);
      }
    }
    return found;
  }
}

function positionsIfBehind(session: ConnectedReader, endOf: ReadonlyMap<string, number>): Positions | undefined {
  const { next, sent, groups = {} } = session.currentPositions();
  const isAsked = (place: StoredShardOffset): boolean => endOf.has(shardOf(place));
  const places = [...next, ...Object.values(groups).flat(), ...session.unacknowledged()];
  if (!places.some((place) => place[2] < (endOf.get(shardOf(place)) ?? 0))) return undefined;
  return {
    next: next.filter(isAsked),
    sent: sent.filter(({ place }) => place !== undefined && isAsked(place)),
    groups: Object.fromEntries(Object.entries(groups).map(([filter, all]) => [filter, all.filter(isAsked)])),
  };
}
