import type { InternalTopic, Nodes, Storage, Topic } from '@robustmq/core';
import { JSON_CODEC, Service } from '@robustmq/core/internal';
import { lacksBrokers, noBrokerError } from './explain-error.ts';
import type { OwnReports } from './own-reports.ts';

const SERVICE = 'admin.reports';
/** Timeout for a call to another node. */
const TIMEOUT_MS = 3000;

type Name = keyof OwnReports;
type ReportRequest<N extends Name> = Parameters<OwnReports[N]>[0];
type ReportResult<N extends Name> = Awaited<ReturnType<OwnReports[N]>>;

export interface NodeResponses<T> {
  /** This node's response comes first. `node` is set only in a cluster. */
  readonly answers: readonly { readonly node?: number; readonly answer: T }[];
  /** Nodes that did not respond, if any. */
  readonly silent?: readonly number[];
}

/** The report's name determines the types of its argument and its result. */
type ReportService = Service<{ readonly name: Name; readonly question: ReportRequest<Name> }, unknown>;

interface OtherNodes {
  readonly nodes: Nodes;
  /** This node's id. */
  readonly node: number;
  up(): readonly { readonly id: number }[];
}

/** Collects node-local reports from every node of a cluster. A single node returns only its own. */
export class NodeReports {
  readonly #own: OwnReports;
  #others: (OtherNodes & { readonly service: ReportService }) | undefined;

  constructor(own: OwnReports) {
    this.#own = own;
  }

  join(others: OtherNodes): void {
    const service: ReportService = new Service(others.nodes, SERVICE, { request: JSON_CODEC, response: JSON_CODEC });
    service.serve(({ name, question }) => this.#runLocally(name, question));
    this.#others = { ...others, service };
  }

  /** @throws if this node's own report fails */
  async all<N extends Name>(name: N, question: ReportRequest<N>): Promise<NodeResponses<ReportResult<N>>> {
    const [answer, others] = await Promise.all([this.#runLocally(name, question), this.others(name, question)]);
    const own = { ...(this.#others && { node: this.#others.node }), answer };
    return { ...others, answers: [own, ...others.answers] };
  }

  async others<N extends Name>(name: N, question: ReportRequest<N>): Promise<NodeResponses<ReportResult<N>>> {
    if (this.#others === undefined) return { answers: [] };
    const { service, node: own, up } = this.#others;
    const nodes = up()
      .map(({ id }) => id)
      .filter((id) => id !== own);
    const { responses, failed } = await service.callAll(nodes, { name, question }, { timeoutMs: TIMEOUT_MS });
    const answers = responses.map(({ node, response }) => ({ node, answer: response as ReportResult<N> }));
    return { answers, ...(failed.length > 0 && { silent: failed }) };
  }

  /** Asks one node, which may be this one. @throws as `Nodes.call` */
  async one<N extends Name>(
    node: number | undefined,
    name: N,
    question: ReportRequest<N>,
    timeoutMs: number = TIMEOUT_MS,
  ): Promise<ReportResult<N>> {
    const others = this.#others;
    if (others === undefined || node === undefined || node === others.node) return this.#runLocally(name, question);
    return (await others.service.call(node, { name, question }, { timeoutMs })) as ReportResult<N>;
  }

  async #runLocally<N extends Name>(name: N, question: ReportRequest<N>): Promise<ReportResult<N>> {
    // the compiler cannot correlate the report name with its argument type
    return (await this.#own[name](question as never)) as ReportResult<N>;
  }
}

/**
 * Marks the report as incomplete if an owner of these topics' shards did not respond. A node that is down is never
 * called, but its shards are still missing.
 */
export function withAbsentOwners<T>(
  gathered: NodeResponses<T>,
  storage: Storage,
  topics: Iterable<Topic>,
): NodeResponses<T> {
  if (storage.cluster === undefined) return gathered;
  const answered = new Set(gathered.answers.map(({ node }) => node));
  const silent = new Set(gathered.silent);
  for (const topic of topics)
    for (let index = 0; index < topic.shards; index++) {
      const { node } = storage.ownerOf(topic, index);
      if (node >= 0 && !answered.has(node)) silent.add(node);
    }
  return silent.size === 0 ? gathered : { ...gathered, silent: [...silent] };
}

/**
 * Like {@link withAbsentOwners}, for a listing of the state in an internal topic.
 * @throws NODE_DOWN if there is such state and no broker to list any of it
 */
export function withAbsentCoordinators<T>(
  gathered: NodeResponses<T>,
  storage: Storage,
  name: InternalTopic,
): NodeResponses<T> {
  const topic = storage.topic(name);
  if (topic === undefined) return gathered;
  if (lacksBrokers(storage)) throw noBrokerError();
  return withAbsentOwners(gathered, storage, [topic]);
}
