/**
 * The members of one consumer group. A join runs its rebalance to the end. After a leave the group stays in
 * PreparingRebalance until a member notices. Kafka picks a new leader at random, so the transcript names none.
 */
import { Fields } from '../../../support/kafka-fields.ts';
import { eventually } from '../../../support/wait.ts';
import { DescribeGroups, Heartbeat, JoinGroup, LeaveGroup, SyncGroup } from './apis.ts';
import { type Client, errorIn, TIMEOUT_MS } from './client.ts';
import type { StepOf } from './generator.ts';

export interface Identity {
  readonly groupId: string;
  readonly generationId: number;
  readonly memberId: string;
  readonly groupInstanceId: string | null;
}

interface Member {
  readonly name: string;
  readonly metadata: Buffer;
  identity: Identity;
}

type Joined = Awaited<ReturnType<Members['sendJoin']>>;

/** No member expires during a scenario. */
const TIMEOUTS = { sessionTimeoutMs: 600_000, rebalanceTimeoutMs: 600_000 };
const PROTOCOL = { protocolType: 'consumer', protocolName: 'range' };

export class Members {
  readonly #client: Client;
  readonly #route: { group: string };
  readonly #members = new Map<string, Member>();
  /** Each member's identity before its last rebalance, restart or leave. */
  readonly #former = new Map<string, Identity>();
  #mustRebalance = false;
  #joins = 0;

  constructor(client: Client, group: string) {
    this.#client = client;
    this.#route = { group };
  }

  /** A name that is not a member gets the identity of a consumer that assigns itself partitions. */
  identity(name: string, isStale = false): Identity {
    const outsider = {
      groupId: this.#client.fullName(this.#route.group),
      generationId: -1,
      memberId: '',
      groupInstanceId: null,
    };
    return (isStale ? this.#former.get(name) : undefined) ?? this.#members.get(name)?.identity ?? outsider;
  }

  /** A new member joins, a static one restarts, or a member changes its subscription. */
  async join({ member: name, topics, isRestart }: StepOf<'join'>): Promise<string> {
    await this.settle();
    const known = this.#members.get(name);
    const groupInstanceId = name.startsWith('s') ? name : null;
    const restarts = known !== undefined && groupInstanceId !== null && isRestart;
    const identity = { ...this.identity(restarts ? 'none' : name), groupInstanceId };
    const member = restarts ? { ...known, identity } : { name, metadata: this.#subscription(topics), identity };
    if (restarts) this.#former.set(name, known.identity);
    this.#members.set(name, member);
    let isAnswered = false;
    const joining = this.sendJoin(member).finally(() => {
      isAnswered = true;
    });
    joining.catch(() => {}); // awaited below
    const isWaiting = async () =>
      (await this.#describe()).groupState === 'PreparingRebalance' && this.#members.size > 1;
    await eventually(async () => isAnswered || (await isWaiting()), Boolean, TIMEOUT_MS, 'a join to arrive');
    if (isAnswered) return `at once: ${await this.#sync([await joining])}`;
    return await this.#rebalance(member, joining);
  }

  async heartbeat({ member, isStale }: StepOf<'heartbeat'>): Promise<string> {
    const identity = this.identity(member, isStale);
    if (identity.memberId === '') return 'skipped';
    return `${errorIn(await this.#client.call(this.#route, Heartbeat, identity))} ${await this.settle()}`;
  }

  async leave(name: string, isByAdmin: boolean): Promise<string> {
    const identity = this.#members.get(name)?.identity;
    if (identity === undefined) return 'skipped';
    const { groupId, groupInstanceId } = identity;
    const members = [{ memberId: isByAdmin && groupInstanceId !== null ? '' : identity.memberId, groupInstanceId }];
    const response = await this.#client.call(this.#route, LeaveGroup, { groupId, memberId: '', members });
    this.#members.delete(name);
    this.#former.set(name, identity);
    this.#mustRebalance = this.#members.size > 0;
    return errorIn(response);
  }

  /** Completes the rebalance that a leave has started. */
  async settle(): Promise<string> {
    return this.#mustRebalance ? await this.#rebalance() : '';
  }

  async describe(): Promise<string> {
    const group = await this.#describe();
    const members = group.members.map(({ memberId, groupInstanceId, memberMetadata, memberAssignment }) =>
      [this.#nameOf(memberId), groupInstanceId, memberMetadata.length, memberAssignment].join('/'),
    );
    return `${errorIn(group)} ${group.groupState} ${group.protocolType} ${group.protocolData} ${members.toSorted()}`;
  }

  names(): string[] {
    return [...this.#members.keys()];
  }

  async sendJoin(member: Member) {
    const protocols = [{ name: PROTOCOL.protocolName, metadata: member.metadata }];
    const send = (memberId: string) =>
      this.#client.call(this.#route, JoinGroup, { ...member.identity, ...TIMEOUTS, ...PROTOCOL, memberId, protocols });
    const first = await send(member.identity.memberId);
    const response = errorIn(first) === 'MEMBER_ID_REQUIRED' ? await send(first.memberId) : first;
    if (response.errorCode !== 0) throw new Error(`JoinGroup of ${member.name}: ${errorIn(response)}`);
    if (member.identity.memberId !== '') this.#former.set(member.name, member.identity);
    member.identity = { ...member.identity, memberId: response.memberId, generationId: response.generationId };
    return { member, response };
  }

  async #rebalance(first?: Member, joining?: Promise<Joined>): Promise<string> {
    this.#mustRebalance = false;
    const joins = [...this.#members.values()].map((member) => (member === first && joining) || this.sendJoin(member));
    return await this.#sync(await Promise.all(joins));
  }

  async #sync(joins: readonly Joined[]): Promise<string> {
    const outcomes = joins.map(async ({ member, response }) => {
      const assignments = (response.skipAssignment ? [] : response.members).map(({ memberId }) => ({
        memberId,
        assignment: Buffer.from(`${this.#nameOf(memberId)} in ${response.generationId} of ${response.members.length}`),
      }));
      const synced = await this.#client.call(this.#route, SyncGroup, { ...member.identity, ...PROTOCOL, assignments });
      return `${member.name}: ${errorIn(synced)} generation ${response.generationId} (${synced.assignment})`;
    });
    return (await Promise.all(outcomes)).join(', ');
  }

  async #describe() {
    const request = { groups: [this.#client.fullName(this.#route.group)], includeAuthorizedOperations: false };
    return (await this.#client.call(this.#route, DescribeGroups, request)).groups[0];
  }

  /**
   * Encodes a subscription whose user data differs each time. If the metadata were unchanged, only the leader's join
   * would start a rebalance.
   */
  #subscription(topics: readonly string[]): Buffer {
    const fields = new Fields().int16(0).int32(topics.length);
    for (const topic of topics) fields.string(this.#client.fullName(topic));
    return fields.bytes(Buffer.of(this.#joins++)).toBuffer();
  }

  #nameOf(memberId: string): string {
    return [...this.#members.values()].find(({ identity }) => identity.memberId === memberId)?.name ?? 'unknown';
  }
}
