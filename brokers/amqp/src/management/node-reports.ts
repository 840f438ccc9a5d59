import { reachableNodes } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, Listener } from '@robustmq/core';
import { BYTES_CODEC, JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { Pace } from '@robustmq/core/internal/runtime';
import type { ClientConnection } from '../services.ts';
import { type ConnectionFilter, nodeNameOf, type RowKind, rowsOf, selectConnection } from './connection-rows.ts';
import type { Json } from './json.ts';

/** `status` has one row per node. `close` closes the selected connections, and has an empty row for each. */
export interface ReportRequest extends ConnectionFilter {
  readonly kind: RowKind | 'status' | 'close';
  /** What the clients of closed connections are told. */
  readonly reason?: string | undefined;
}

export interface ReportedBroker {
  readonly connections: Iterable<ClientConnection>;
  listeners(): readonly Listener[];
}

export interface Report {
  readonly rows: readonly Json[];
  /** The nodes whose rows are missing, or were cut off at the size limit. */
  readonly incomplete: readonly number[];
}

const TIMEOUT_MS = 3000;
const MAX_BYTES_PER_NODE = 24 * 1024 * 1024;
const NEWLINE = 0x0a;

/**
 * Collects what only each node knows: its connections and its process. Rows travel as lines of JSON, so that both ends
 * can yield between them. An empty line marks a report that was cut off.
 */
export class NodeReports {
  readonly #ctx: BrokerContext;
  readonly #broker: ReportedBroker;
  readonly #service: Service<ReportRequest, Uint8Array>;
  readonly #startedAt: number;
  readonly close: () => void;

  constructor(ctx: BrokerContext, broker: ReportedBroker) {
    this.#ctx = ctx;
    this.#broker = broker;
    this.#startedAt = ctx.clock.monotonic();
    this.#service = new Service(ctx.nodes, `${ctx.instance}.management`, {
      request: JSON_CODEC,
      response: BYTES_CODEC,
    });
    this.close = this.#service.serve((request) => this.#report(request));
  }

  /** The ids of this node and of the other live nodes that serve AMQP. */
  nodes(): number[] {
    const { storage, instance, node } = this.#ctx;
    const serving = reachableNodes(storage).filter(({ listeners }) =>
      Object.keys(listeners).some((setting) => setting.startsWith(`brokers.${instance}`)),
    );
    return [...new Set([node.id, ...serving.map(({ id }) => id)])].sort((a, b) => a - b);
  }

  async collect(request: ReportRequest, pace: Pace, nodes: readonly number[] = this.nodes()): Promise<Report> {
    const { responses, failed } = await this.#service.gather(this.#ctx.node.id, nodes, request, {
      timeoutMs: TIMEOUT_MS,
    });
    const rows: Json[] = [];
    const incomplete = new Set(failed.map(({ node }) => node));
    for (const { node, response } of responses) if (!(await pace.run(readLines(response, rows)))) incomplete.add(node);
    return { rows, incomplete: nodes.filter((node) => incomplete.has(node)) };
  }

  async #report(request: ReportRequest): Promise<Uint8Array> {
    const pace = new Pace(this.#ctx.clock);
    const lines: Buffer[] = [];
    let bytes = 0;
    for (const row of this.#rows(request)) {
      if (row !== undefined) {
        const line = Buffer.from(`${JSON.stringify(row)}\n`);
        bytes += line.length;
        if (bytes > MAX_BYTES_PER_NODE) return Buffer.concat([...lines, Buffer.of(NEWLINE)]);
        lines.push(line);
      }
      const turn = pace.step();
      if (turn !== undefined) await turn;
    }
    return Buffer.concat(lines);
  }

  /** Also yields undefined once per connection, so that the caller can pause while few connections match. */
  *#rows({ kind, reason, ...filter }: ReportRequest): Generator<Json | undefined> {
    const totals = { connections: 0, channels: 0 };
    for (const connection of [...this.#broker.connections]) {
      yield undefined;
      const open = selectConnection(this.#ctx, connection, filter);
      if (open === undefined) continue;
      if (kind === 'status') {
        totals.connections++;
        totals.channels += open.details.channels.length;
      } else if (kind === 'close') {
        connection.kick(reason || 'Closed via management plugin');
        yield {};
      } else yield* rowsOf(this.#ctx, kind, open);
    }
    if (kind !== 'status') return;
    const uptime = Math.round(this.#ctx.clock.monotonic() - this.#startedAt);
    const listeners = this.#broker.listeners().map(({ protocol, host, port }) => ({
      node: nodeNameOf(this.#ctx.node.id),
      protocol: protocol === 'amqp-tls' ? 'amqp/ssl' : protocol,
      ip_address: host,
      port,
    }));
    yield { node: this.#ctx.node.id, ...totals, listeners, uptime, memory: process.memoryUsage.rss() };
  }
}

/** Appends the rows of a report to `rows`. @returns whether the report is complete */
function* readLines(report: Uint8Array, rows: Json[]): Generator<undefined, boolean> {
  const text = Buffer.from(report.buffer, report.byteOffset, report.length);
  for (let at = 0; at < text.length;) {
    const end = text.indexOf(NEWLINE, at);
    if (end <= at) return false;
    rows.push(JSON.parse(text.toString('utf8', at, end)));
    at = end + 1;
    yield;
  }
  return true;
}
