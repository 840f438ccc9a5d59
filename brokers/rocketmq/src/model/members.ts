/**
 * Tracks the connected consumers of one protocol, by group. Each node knows its own and queries the others, so nothing
 * is stored and no member outlives its node.
 */
import { RocketError } from '../errors.ts';
import type { ModelDependencies } from './dependencies.ts';
import { toTopicName } from './names.ts';
import type { NodeService } from './other-nodes.ts';
import type { Caller, Member, Membership } from './port.ts';

/** The limit per group on one node. */
const MAX_MEMBERS = 2000;
const MAX_METADATA_LENGTH = 65_536;

interface LocalMember {
  readonly caller: Caller;
  readonly member: Member;
  readonly changed: () => void;
}

type Subscribed = readonly [group: string, topicIds: readonly string[]];

export class Members {
  readonly #parts: ModelDependencies;
  readonly #byGroup = new Map<string, Set<LocalMember>>();
  readonly #members: NodeService<{ readonly group: string }, readonly Member[]>;
  readonly #groups: NodeService<{ readonly topic?: string | undefined }, readonly string[]>;
  readonly #subscribed: NodeService<object, readonly Subscribed[]>;
  readonly #changed: NodeService<{ readonly group: string }, null>;

  /** `prefix` starts the names of the services between nodes. */
  constructor(parts: ModelDependencies, prefix = '') {
    this.#parts = parts;
    const { others } = parts;
    this.#members = others.serve(`${prefix}members`, ({ group }) => this.#localMembers(group));
    this.#groups = others.serve(`${prefix}groups`, ({ topic }) => this.#localGroups(topic));
    this.#subscribed = others.serve(`${prefix}subscribed`, () => this.#localSubscribed());
    this.#changed = others.serve(`${prefix}changed`, ({ group }) => this.#notifyLocal(group));
  }

  async join(caller: Caller, group: string, member: Member, changed: () => void): Promise<Membership> {
    this.#parts.callers.requireGroup(caller, 'read', group);
    if (member.about.length + member.clientId.length > MAX_METADATA_LENGTH)
      throw new RocketError(
        'BAD_REQUEST',
        `the consumer's id and metadata have more than ${MAX_METADATA_LENGTH} characters`,
      );
    const all = this.#byGroup.get(group) ?? new Set();
    if (all.size >= MAX_MEMBERS) throw new RocketError('BUSY', `${group} has ${MAX_MEMBERS} consumers on this node`);
    const joined = { caller, member, changed };
    this.#byGroup.set(group, all.add(joined));
    this.#notify(group);
    const leave = (): void => {
      if (!all.delete(joined)) return;
      if (all.size === 0) this.#byGroup.delete(group);
      this.#notify(group);
    };
    return { leave };
  }

  async list(caller: Caller, group: string): Promise<readonly Member[]> {
    this.#parts.callers.requireGroup(caller, 'describe', group);
    const all = (await this.#members.gather({ group })).flat();
    return [...new Map(all.map((member) => [member.clientId, member])).values()].sort((one, other) =>
      one.clientId < other.clientId ? -1 : 1,
    );
  }

  async groups(topic?: string): Promise<readonly string[]> {
    return (await this.#groups.gather({ topic })).flat();
  }

  /** The number of members on this node, by group. */
  localCounts(): Map<string, number> {
    return new Map([...this.#byGroup].map(([group, all]) => [group, all.size]));
  }

  /** The ids of the topics in which the members on all nodes will commit offsets, by group. */
  async subscribed(): Promise<Map<string, readonly string[]>> {
    const all = new Map<string, readonly string[]>();
    for (const [group, ids] of (await this.#subscribed.gather({})).flat())
      if (ids.length > 0) all.set(group, [...(all.get(group) ?? []), ...ids]);
    return all;
  }

  /** The members of a group must subscribe alike, so the first one stands for all. */
  #localSubscribed(): Subscribed[] {
    const { ctx, callers } = this.#parts;
    const idsOf = ({ caller, member: { topics = [] } }: LocalMember): string[] =>
      topics.flatMap((name) => {
        const topic = ctx.storage.topic(toTopicName(name) ?? '');
        return topic?.internal === false && callers.mayAccessTopic(caller, 'read', name) ? topic.id : [];
      });
    return [...this.#byGroup].map(([group, [first]]) => [group, first?.member.commits ? idsOf(first) : []]);
  }

  #localGroups(topic: string | undefined): string[] {
    const matches = ({ topics = [] }: Member): boolean => topic === undefined || topics.includes(topic);
    return [...this.#byGroup.keys()].filter((group) => this.#localMembers(group).some(matches));
  }

  #localMembers(group: string): Member[] {
    return [...(this.#byGroup.get(group) ?? [])].map(({ member }) => member);
  }

  /**
   * Notifies the group's members on all nodes of a membership change. This is best effort, because clients poll the
   * member list every 20 s anyway.
   */
  #notify(group: string): void {
    this.#notifyLocal(group);
    void Promise.allSettled(this.#changed.nodes().map((node) => this.#changed.ask(node, { group })));
  }

  #notifyLocal(group: string): null {
    for (const { changed } of [...(this.#byGroup.get(group) ?? [])]) changed();
    return null;
  }
}
