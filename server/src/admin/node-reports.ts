import type { InternalTopic, Nodes, Storage, Topic } from '@robustmq/core';
import { JSON_CODEC, type Responses, Service } from '@robustmq/core/internal/cluster';
import { lacksBrokers, noBrokerError } from './explain-error.ts';

const SERVICE = 'admin.reports';
/** Timeout for a call to another node. */
const TIMEOUT_MS = 3000;

/** Answers for one node. The question and the answer are sent as JSON. */
type Report<Question, Answer, Context = never> = (context: Context, question: Question) => Answer | Promise<Answer>;

export interface NodeResponses<T> {
  /** This node's response comes first. `node` is set only in a cluster. */
  readonly answers: readonly { readonly node?: number; readonly answer: T }[];
  /** Nodes that did not respond, if any. */
  readonly silent?: readonly number[];
}

/** The report's name determines the types of its argument and its result. */
type ReportService = Service<{ readonly name: string; readonly question: unknown }, unknown>;

interface OtherNodes {
  readonly nodes: Nodes;
  /** This node's id. */
  readonly node: number;
  up(): readonly { readonly id: number }[];
}

/** Collects node-local reports from every node of a cluster. A single node returns only its own. */
export class NodeReports {
  readonly #names = new Map<Report<never, unknown>, string>();
  readonly #answers = new Map<string, (question: never) => unknown>();
  #others: (OtherNodes & { readonly service: ReportService }) | undefined;

  /** The names are sent to other nodes, which may run another release, so they must not change. */
  serve<Context>(context: Context, reports: Readonly<Record<string, Report<never, unknown, Context>>>): void {
    for (const [name, report] of Object.entries(reports)) {
      if (this.#answers.has(name)) throw new Error(`two reports are named ${name}`);
      this.#names.set(report, name);
      this.#answers.set(name, (question) => report(context, question));
    }
  }

  join(others: OtherNodes): void {
    const service: ReportService = new Service(others.nodes, SERVICE, { request: JSON_CODEC, response: JSON_CODEC });
    service.serve(({ name, question }) => this.#runLocally(name, question));
    this.#others = { ...others, service };
  }

  /** @throws if this node's own report fails */
  async all<Q, A>(report: Report<Q, A>, question: NoInfer<Q>): Promise<NodeResponses<A>> {
    if (this.#others === undefined) return { answers: [{ answer: await this.one(undefined, report, question) }] };
    return await this.#gather(report, question, [this.#others.node, ...this.#otherIds()]);
  }

  others<Q, A>(report: Report<Q, A>, question: NoInfer<Q>): Promise<NodeResponses<A>> {
    return this.#gather(report, question, this.#otherIds());
  }

  /** Asks one node, which may be this one. @throws as `Nodes.call` */
  async one<Q, A>(
    node: number | undefined,
    report: Report<Q, A>,
    question: NoInfer<Q>,
    timeoutMs: number = TIMEOUT_MS,
  ): Promise<A> {
    const name = this.#nameOf(report);
    const others = this.#others;
    if (others === undefined || node === undefined || node === others.node) return this.#runLocally(name, question);
    return (await others.service.call(node, { name, question }, { timeoutMs })) as A;
  }

  async #gather<Q, A>(report: Report<Q, A>, question: Q, nodes: readonly number[]): Promise<NodeResponses<A>> {
    if (this.#others === undefined) return { answers: [] };
    const { service, node } = this.#others;
    const request = { name: this.#nameOf(report), question };
    return toNodeResponses(await service.gather(node, nodes, request, { timeoutMs: TIMEOUT_MS }));
  }

  #otherIds(): number[] {
    return this.#others?.up().flatMap(({ id }) => (id === this.#others?.node ? [] : id)) ?? [];
  }

  #nameOf(report: Report<never, unknown>): string {
    const name = this.#names.get(report);
    if (name === undefined) throw new Error(`the report ${report.name} is not served`);
    return name;
  }

  async #runLocally<A>(name: string, question: unknown): Promise<A> {
    const answer = this.#answers.get(name);
    if (answer === undefined) throw new Error(`this node has no report ${name}`);
    // the compiler cannot correlate the report's name with its types
    return (await answer(question as never)) as A;
  }
}

/** The request determines the type `T` of the responses. */
function toNodeResponses<T>({ responses, failed }: Responses<unknown>): NodeResponses<T> {
  const answers = responses.map(({ node, response }) => ({ node, answer: response as T }));
  return { answers, ...(failed.length > 0 && { silent: failed.map(({ node }) => node) }) };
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
