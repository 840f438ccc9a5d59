/**
 * Tracks the connected consumers of one protocol, by group. Each node knows its own and queries the others, so nothing
 * is stored and no member outlives its node.
 */
import { RocketError } from '../errors.ts';
import type { ModelDependencies } from './dependencies.ts';
import type { NodeService } from './other-nodes.ts';
import type { Caller, Member, Membership } from './port.ts';

/** The limit per group on one node. */
const MAX_MEMBERS = 2000;
const MAX_METADATA_LENGTH = 65_536;

interface LocalMember {
  readonly member: Member;
  readonly changed: () => void;
}

export class Members {
  readonly #parts: ModelDependencies;
  readonly #byGroup = new Map<string, Set<LocalMember>>();
  readonly #members: NodeService<{ readonly group: string }, readonly Member[]>;
  readonly #groups: NodeService<object, readonly string[]>;
  readonly #changed: NodeService<{ readonly group: string }, null>;

  /** `prefix` starts the names of the services between nodes. */
  constructor(parts: ModelDependencies, prefix = '') {
    this.#parts = parts;
    const { others } = parts;
    this.#members = others.serve(`${prefix}members`, ({ group }) => this.#localMembers(group));
    this.#groups = others.serve(`${prefix}groups`, () => [...this.#byGroup.keys()]);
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
    const joined = { member, changed };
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
    const all = [...(await gatherFromOthers(this.#members, { group })), ...this.#localMembers(group)];
    return [...new Map(all.map((member) => [member.clientId, member])).values()].sort((one, other) =>
      one.clientId < other.clientId ? -1 : 1,
    );
  }

  async groups(): Promise<readonly string[]> {
    return [...(await gatherFromOthers(this.#groups, {})), ...this.#byGroup.keys()];
  }

  /** The number of members on this node, by group. */
  localCounts(): Map<string, number> {
    return new Map([...this.#byGroup].map(([group, all]) => [group, all.size]));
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

async function gatherFromOthers<Request, One>(
  service: NodeService<Request, readonly One[]>,
  request: Request,
): Promise<One[]> {
  const answers = await Promise.all(service.nodes().map((node) => service.ask(node, request)));
  return answers.flatMap((answer) => answer ?? []);
}
