/**
 * Decides whether a node with `meta.addrs` founds a cluster, joins one or waits. It does no I/O: in each round the
 * caller asks every listed address, including the node's own, and passes in the answers. Decision 065 has the reasons.
 */

/** A node's answer to an inquiry, or the lack of one. */
export type Answer = { readonly kind: 'silent'; readonly reason: string } | CandidateAnswer | MemberAnswer;

/** From a node that is not a member of a cluster. */
export interface CandidateAnswer {
  readonly kind: 'candidate';
  /** Identifies the process, so that a node can recognize its own answer. */
  readonly session: string;
  readonly addrs: readonly string[];
  readonly state: 'empty' | 'standalone' | 'joining' | 'expected';
}

export interface MemberAnswer {
  readonly kind: 'member';
  /** The member's commit index. The answer with the highest one is the most recent. */
  readonly commit: number;
  readonly hasLeader: boolean;
  /** Whether the cluster admits nodes that are not in the list. See {@link isEstablished}. */
  readonly isEstablished: boolean;
  /** Set while the member is open. A node of format 1 asks to replace its former self only if it is. */
  readonly canReplace?: boolean;
  /** The directories that were replaced automatically. Absent while the member is not open. */
  readonly replaced?: readonly { readonly address: string; readonly disk: string }[];
  readonly members: readonly { readonly id: number; readonly address: string; readonly disk: string }[];
}

export type Decision =
  | { readonly kind: 'found' }
  | { readonly kind: 'join'; readonly at: string }
  | { readonly kind: 'wait'; readonly reason: string }
  /** The node has data of its own and cannot be the founder. */
  | { readonly kind: 'refuse'; readonly reason: string };

export interface Candidate {
  readonly addrs: readonly string[];
  readonly session: string;
  /** The id of the data directory. */
  readonly disk: string;
  /** The advertised address. Empty for a node without the role meta. */
  readonly address: string;
  /** Whether the node has run standalone before. */
  readonly hasOwnData: boolean;
  /** Set only if the id is configured explicitly. */
  readonly nodeId?: number | undefined;
}

/** How long a node listens before it founds a cluster. Members redial a missing member at least twice a second. */
export const LISTEN_MS = 600;
/** How long a member's call counts as evidence that its cluster is running. */
const EXPECTED_MS = 3000;

/** The reason of a `silent` answer from a node that rejected this node's token. */
export const OTHER_TOKEN = 'has another token, or is not a meta.port';

const NOT_EMPTY = {
  standalone: 'has data of its own, so it must be first in the list',
  joining: 'is joining a cluster',
  expected: 'is being called by a member of an existing cluster',
} as const;

export class Founding {
  readonly #self: Candidate;
  readonly #startedAt: number;
  #calledAt = Number.NEGATIVE_INFINITY;
  #isJoining = false;

  /** All times are monotonic milliseconds. */
  constructor(self: Candidate, now: number) {
    this.#self = self;
    this.#startedAt = now;
  }

  /** This node's answer to an inquiry. */
  answer(now: number): CandidateAnswer {
    const { session, addrs } = this.#self;
    return { kind: 'candidate', session, addrs, state: this.#state(now) };
  }

  /** Records that a member of a running cluster looks for another member at this node's address. */
  called(now: number): void {
    this.#calledAt = now;
  }

  /**
   * After `join`, the node is not empty until the next call, because the cluster may admit it at any moment.
   * @param answers of one round, in the order of the list
   */
  decide(answers: readonly Answer[], now: number): Decision {
    const decision = this.#decide(answers, now);
    this.#isJoining = decision.kind === 'join';
    return decision;
  }

  #state(now: number): CandidateAnswer['state'] {
    if (this.#isJoining) return 'joining';
    if (now - this.#calledAt < EXPECTED_MS) return 'expected';
    return this.#self.hasOwnData ? 'standalone' : 'empty';
  }

  #decide(answers: readonly Answer[], now: number): Decision {
    const { addrs, session, hasOwnData } = this.#self;
    const position = answers.findIndex((answer) => answer.kind === 'candidate' && answer.session === session);
    const members = answers.flatMap((answer, index) =>
      answer.kind === 'member' ? [{ ...answer, at: addrs[index] ?? '' }] : [],
    );
    const majority = members.find((one) => 2 * members.filter((other) => shareDisk(one, other)).length > addrs.length);
    const eligible = members.filter((one) => !areStrangers(one, majority));
    const [newest] = eligible.sort((a, b) => Number(b.hasLeader) - Number(a.hasLeader) || b.commit - a.commit);
    if (hasOwnData && newest !== undefined) return { kind: 'refuse', reason: `a cluster exists at ${newest.at}` };
    if (hasOwnData && position !== 0 && answers[0]?.kind === 'candidate')
      return { kind: 'refuse', reason: 'it is not first in meta.addrs' };
    const rival = eligible.find((one) => majority === undefined && areStrangers(one, newest));
    if (rival !== undefined)
      return wait(
        `${[newest?.at, rival.at].sort().join(' and ')} are members of different clusters. Stop the node that has the wrong volume, or correct meta.addrs`,
      );
    if (newest !== undefined) return this.#joinOrWait(newest, addrs[position]);

    const obstacles = answers.flatMap((answer, index) => {
      const obstacle = this.#obstacle(answer, index, answers);
      return obstacle === undefined ? [] : [`${addrs[index]} ${obstacle}`];
    });
    if (obstacles.length > 0 && this.#self.address === '') return wait(this.#whyCannotJoin(answers, obstacles));
    if (obstacles.length > 0)
      return wait(`no cluster was found, and founding one needs every node of meta.addrs: ${obstacles.join('; ')}`);
    if (position !== 0 || now - this.#startedAt < LISTEN_MS) return wait(`${addrs[0]} is about to found the cluster`);
    return { kind: 'found' };
  }

  /** For a node without the role meta, which never founds a cluster. */
  #whyCannotJoin(answers: readonly Answer[], obstacles: readonly string[]): string {
    const rejecting = this.#self.addrs.filter((_, index) => {
      const answer = answers[index];
      return answer?.kind === 'silent' && answer.reason === OTHER_TOKEN;
    });
    if (rejecting.length === 0)
      return `no node of meta.addrs answers as a member of a cluster: ${obstacles.join('; ')}`;
    return `this node's token differs from the cluster's at ${rejecting.join(', ')}. Give it the members' token with meta.tokenFile or --token-file, and restart it. If the tokens match, check that meta.addrs lists each node's meta.port`;
  }

  /** Why the answer of the listed node at `index` does not allow founding a cluster. */
  #obstacle(answer: Answer, index: number, answers: readonly Answer[]): string | undefined {
    const { addrs } = this.#self;
    if (answer.kind === 'silent') return answer.reason;
    if (answer.kind === 'member') return 'is a member of a cluster';
    const first = answers.findIndex((other) => other.kind === 'candidate' && other.session === answer.session);
    if (first !== index) return `is the same node as ${addrs[first]}`;
    if (answer.addrs.join() !== addrs.join()) return `has a different list, [${answer.addrs.join(', ')}]`;
    if (answer.state === 'empty' || (answer.state === 'standalone' && index === 0)) return undefined;
    return NOT_EMPTY[answer.state];
  }

  /** @param listedAs this node's entry in the list, if it has one */
  #joinOrWait(cluster: MemberAnswer & { readonly at: string }, listedAs: string | undefined): Decision {
    const { at, members, hasLeader } = cluster;
    const { address, disk } = this.#self;
    if (!hasLeader)
      return wait(
        `the cluster at ${at} has no leader. Start most of its members. If their disks are lost, see \`robust-server cluster recover --help\`. If that node has a volume of an earlier installation, give it an empty one`,
      );
    const former = members.find((member) => member.disk !== disk && [address, listedAs].includes(member.address));
    const obstacle = former && this.#whyCannotReplace(former);
    if (former !== undefined && obstacle !== undefined)
      return wait(describeFormer(former.id, former.address, obstacle));
    if (listedAs === undefined && !cluster.isEstablished)
      return wait(`the cluster at ${at} admits other nodes once the nodes of its meta.addrs have joined`);
    return { kind: 'join', at };
  }

  /** Without such a reason the node asks to join, and the member checks that no records would be lost. */
  #whyCannotReplace(former: MemberAnswer['members'][number]): string | undefined {
    const { address, nodeId } = this.#self;
    if (nodeId === former.id) return `node.id is ${nodeId}, and a new directory needs a new id. Unset node.id`;
    if (address !== former.address) return `this node advertises another address, ${address}`;
    return undefined;
  }
}

/**
 * What a removed member does. It rejoins only if it was replaced automatically, and an operator has removed neither it
 * nor its successor since. Without a leader it waits, because its directory may be needed for a recovery.
 * @returns `undefined` if no answer tells
 */
export function decideReturn(
  { address, disk }: Pick<Candidate, 'address' | 'disk'>,
  answers: readonly Answer[],
): 'rejoin' | 'wait' | 'stay-out' | undefined {
  const members = answers.flatMap((answer) =>
    answer.kind === 'member' && answer.replaced !== undefined ? answer : [],
  );
  const own = members.find((answer) => disksOf(answer).includes(disk));
  const [newest] = members.filter((answer) => !areStrangers(answer, own)).sort((a, b) => b.commit - a.commit);
  if (newest === undefined) return undefined;
  const wasReplaced = newest.replaced?.some((one) => one.disk === disk && one.address === address) === true;
  if (!wasReplaced || !newest.members.some((member) => member.address === address)) return 'stay-out';
  return newest.hasLeader ? 'rejoin' : 'wait';
}

/** Explains to a node with an empty data directory why it has not replaced the member `id`. */
export function describeFormer(id: number, address: string, obstacle: string): string {
  return `node ${id} is a member at this node's address, ${address}, with another data directory, and cannot be replaced yet: ${obstacle}. If that directory still exists, mount it. To give it up, run \`robust-server cluster remove ${id} --machine-is-off\` on a running node`;
}

/**
 * Whether enough listed nodes are members that unlisted nodes may join. Until then, the founder's disk may be the only
 * listed one that knows of the cluster. If it were lost, unlisted nodes would carry on next to a newly founded cluster.
 * @param listed the length of the answering member's list
 */
export function isEstablished(listed: number, { voters, isVoter }: { voters: number; isVoter: boolean }): boolean {
  // the second member of two never votes
  return voters > 1 || listed <= 1 || (listed === 2 && !isVoter);
}

/** Disk ids tell clusters apart, because no release answers with the cluster's id. A starting member lists none. */
function areStrangers(one: MemberAnswer, other: MemberAnswer | undefined): boolean {
  return other !== undefined && one.members.length > 0 && other.members.length > 0 && !shareDisk(one, other);
}

function shareDisk(one: MemberAnswer, other: MemberAnswer): boolean {
  const disks = new Set(disksOf(other));
  return disksOf(one).some((disk) => disks.has(disk));
}

function disksOf({ members, replaced = [] }: MemberAnswer): string[] {
  return [...members, ...replaced].map(({ disk }) => disk);
}

function wait(reason: string): Decision {
  return { kind: 'wait', reason };
}
