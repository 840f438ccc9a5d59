import {
  type Broker,
  type ClusterNode,
  type ConsumerGroup,
  type ConsumerGroupDetails,
  type ConsumerGroups,
  type GroupPosition,
  type Nodes,
  RobustError,
} from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import { JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { packError, type SerializedError, unpackError } from '@robustmq/core/internal/runtime';
import type { NodeResponses } from '../../admin/node-reports.ts';

const SERVICE = 'admin.groups';
/** Timeout for a call to another node. */
const TIMEOUT_MS = 10_000;

export interface ClusterGroupsOptions {
  readonly nodes: Nodes;
  /** This node's id. */
  readonly node: number;
  /** The nodes that are up. */
  up(): readonly ClusterNode[];
  /** This node's groups. */
  groups(): ConsumerGroups | undefined;
}

type CommittedOffsets = { readonly group: string; readonly positions: readonly GroupPosition[] };

type GroupRequest =
  | { readonly what: 'list' }
  | { readonly what: 'committed' }
  | { readonly what: 'describe'; readonly group: string }
  | { readonly what: 'delete'; readonly group: string }
  | { readonly what: 'reset'; readonly group: string; readonly positions: readonly GroupPosition[] };

type GroupResponse = { readonly value: unknown } | { readonly refused: SerializedError };

/** The consumer groups of a cluster. Each node coordinates some of them. */
export class ClusterGroups implements ConsumerGroups {
  readonly #options: ClusterGroupsOptions;
  readonly #service: Service<GroupRequest, GroupResponse>;

  constructor(options: ClusterGroupsOptions) {
    this.#options = options;
    this.#service = new Service(options.nodes, SERVICE, { request: JSON_CODEC, response: JSON_CODEC });
    this.#service.serve((request) =>
      this.#handleLocally(request).then(
        (value) => ({ value }),
        (error: unknown) => {
          if (error instanceof RobustError) return { refused: packError(error as RobustError) };
          throw error;
        },
      ),
    );
  }

  async list(): Promise<readonly ConsumerGroup[]> {
    return (await this.listByNode()).answers.flatMap(({ answer }) => answer);
  }

  /** Unlike `list`, this shows which nodes are missing from the result. */
  listByNode(): Promise<NodeResponses<readonly ConsumerGroup[]>> {
    return this.#gather({ what: 'list' });
  }

  describe(group: string): Promise<ConsumerGroupDetails> {
    return this.#callCoordinator({ what: 'describe', group });
  }

  reset(group: string, positions: readonly GroupPosition[]): Promise<void> {
    return this.#callCoordinator({ what: 'reset', group, positions });
  }

  delete(group: string): Promise<void> {
    return this.#callCoordinator({ what: 'delete', group });
  }

  async *committed(): AsyncGenerator<CommittedOffsets> {
    for (const { answer } of (await this.#gather<CommittedOffsets[]>({ what: 'committed' })).answers) yield* answer;
  }

  async #handleLocally(request: GroupRequest): Promise<unknown> {
    const groups = this.#options.groups();
    if (groups === undefined) throw notCoordinator('this node has no consumer groups');
    switch (request.what) {
      case 'list':
        return groups.list();
      case 'committed': {
        const all: CommittedOffsets[] = [];
        for await (const one of groups.committed()) all.push(one);
        return all;
      }
      case 'describe':
        return groups.describe(request.group);
      case 'reset':
        return groups.reset(request.group, request.positions);
      case 'delete':
        return groups.delete(request.group);
    }
  }

  /** A node that coordinates no groups is neither among the answers nor silent. */
  async #gather<Answer>(request: GroupRequest): Promise<NodeResponses<Answer>> {
    const { node: self, up } = this.#options;
    const brokers = up().flatMap((node) => (hasRole(node, 'broker') ? node.id : []));
    const { responses, failed } = await this.#service.gather(self, this.#ids(), request, { timeoutMs: TIMEOUT_MS });
    const answers = responses.flatMap(({ node, response }) =>
      // the kind of request determines the response type
      'refused' in response ? [] : { node, answer: response.value as Answer },
    );
    const refused = responses.filter(
      ({ response }) => 'refused' in response && response.refused.code !== 'NOT_COORDINATOR',
    );
    const silent = [...failed, ...refused].map(({ node }) => node).filter((node) => brokers.includes(node));
    return { answers, ...(silent.length > 0 && { silent }) };
  }

  /** @throws the error returned by the group's coordinator */
  async #callCoordinator<Answer>(request: GroupRequest): Promise<Answer> {
    let refusal: unknown = notCoordinator('no node is up');
    for (const node of this.#ids())
      try {
        return await this.#callNode<Answer>(node, request);
      } catch (error) {
        refusal = error;
        if (!(error instanceof RobustError) || !TRY_NEXT_NODE.includes((error as RobustError).code)) throw error;
      }
    throw refusal;
  }

  /** Ids of the nodes that are up, starting with this one. */
  #ids(): number[] {
    const { node, up } = this.#options;
    return [...new Set([node, ...up().map(({ id }) => id)])];
  }

  async #callNode<Answer>(node: number, request: GroupRequest): Promise<Answer> {
    // the kind of request determines the response type
    if (node === this.#options.node) return (await this.#handleLocally(request)) as Answer;
    const answer = await this.#service.call(node, request, { timeoutMs: TIMEOUT_MS });
    if ('refused' in answer) throw unpackError(answer.refused);
    return answer.value as Answer;
  }
}

/** Error codes after which the next node is tried. */
const TRY_NEXT_NODE = ['NOT_COORDINATOR', 'NODE_DOWN'];

function notCoordinator(message: string): RobustError {
  return new RobustError('NOT_COORDINATOR', message, { retryable: true });
}

/** The groups that this node coordinates. Two brokers of the same protocol share one group store. */
export function ownGroups(brokers: readonly Broker[]): ConsumerGroups | undefined {
  return brokers.find(({ groups }) => groups)?.groups;
}
