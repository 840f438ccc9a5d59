/**
 * Simulates classic members that join, crash, leave, rejoin and respond slowly. The guarantees that clients rely on are
 * checked throughout.
 */
import type { ErrorName } from '../../src/error-codes.ts';
import type { FetchedOffset, GroupCommand } from '../../src/groups/commands.ts';
import type { JoinAnswer, SyncAnswer } from '../../src/groups/members.ts';
import type { Reply } from '../../src/groups/step-context.ts';
import { protocolsOf } from './group-script.ts';
import { SESSION_MS, SimulatedHost } from './simulated-host.ts';

const PARTITIONS = 12;
const TOPIC = 't';

export interface ChurnReport {
  readonly rebalances: number;
  readonly commits: number;
  readonly owners: number;
  /**
   * The longest time from a live member's last response, or a dead member's timeout, to the end of the rebalance that
   * it delayed.
   */
  readonly longestEndMs: number;
  readonly problems: readonly string[];
}

export function churn(options: { seed: number; members: number; groups: number; forMs: number }): ChurnReport {
  const world = new World(options.seed);
  for (let i = 0; i < options.members; i++) {
    const member = new Client(world, `m${i}`, `g${i % options.groups}`, i % 4 === 0);
    world.after(world.randomBelow(20_000), () => member.start());
  }
  world.run(options.forMs);
  world.isChurnOver = true;
  world.run(60_000);
  world.checkConverged();
  return world;
}

interface TrackedGroup {
  /** When a live member last responded or left. A rebalance should end within the grace period after this time. */
  lastResponseAt: number;
  isRebalancing: boolean;
  readonly clients: Set<Client>;
  /** The time by which the coordinator must have expired all members whose client is gone. */
  expiredBy: number;
  readonly acknowledged: number[];
}

class World extends SimulatedHost implements ChurnReport {
  rebalances = 0;
  commits = 0;
  longestEndMs = 0;
  readonly #groups = new Map<string, TrackedGroup>();
  /** The client that reads each partition, by group and generation. */
  readonly #owners = new Map<string, string>();

  group(id: string): TrackedGroup {
    const known = this.#groups.get(id) ?? {
      lastResponseAt: 0,
      isRebalancing: false,
      expiredBy: 0,
      clients: new Set<Client>(),
      acknowledged: Array<number>(PARTITIONS).fill(-1),
    };
    this.#groups.set(id, known);
    return known;
  }

  /** Records that a member of that generation starts reading a partition. */
  recordAssignment(group: string, generation: number, partition: number, who: string): void {
    const key = `${group} ${generation} ${partition}`;
    const other = this.#owners.get(key) ?? who;
    if (other !== who) this.problems.push(`${key} belongs to ${other} and ${who}`);
    this.#owners.set(key, who);
  }

  /** Checks that every live client is a member and every partition is being read. */
  checkConverged(): void {
    for (const [id, { clients }] of this.#groups) {
      const group = this.state.get(id);
      const alive = [...clients].filter(({ isUp }) => isUp);
      const read = alive.flatMap(({ partitions }) => partitions).sort((a, b) => a - b);
      const isFullyAssigned = alive.length === 0 || read.join() === [...Array(PARTITIONS).keys()].join();
      if (group?.members.size !== alive.length || !isFullyAssigned)
        this.problems.push(`${id}: ${group?.phase} with ${group?.members.size} members, ${alive.length} live, ${read}`);
    }
  }

  protected override stepApplied(group: string | undefined): void {
    for (const id of group === undefined ? this.#groups.keys() : [group]) this.#trackRebalance(id);
  }

  protected override ownerChanged(): void {
    // members that died unnoticed get a full session timeout again
    for (const [id, watched] of this.#groups) {
      watched.isRebalancing = false;
      const alive = new Set([...watched.clients].map(({ memberId }) => memberId));
      const members = [...(this.state.get(id)?.members.keys() ?? [])];
      if (members.some((member) => !alive.has(member))) watched.expiredBy = this.now + SESSION_MS;
    }
  }

  #trackRebalance(id: string): void {
    const watched = this.group(id);
    const phase = this.state.get(id)?.phase ?? 'Empty';
    const isRebalancing = phase === 'PreparingRebalance' || phase === 'CompletingRebalance';
    if (isRebalancing === watched.isRebalancing) return;
    watched.isRebalancing = isRebalancing;
    if (isRebalancing) return;
    this.rebalances++;
    const late = this.now - Math.max(watched.lastResponseAt, watched.expiredBy);
    if (late > 5000) this.problems.push(`${id} late ${late} at ${this.now} ${phase}`);
    this.longestEndMs = Math.max(this.longestEndMs, late);
  }
}

/** A simulated consumer that behaves like a real one from the coordinator's point of view. */
class Client {
  isUp = false;
  partitions: number[] = [];
  readonly #world: World;
  readonly #name: string;
  readonly #group: string;
  readonly #instanceId: string | null;
  /** Counts restarts, so that responses to requests from an earlier run are ignored. */
  #runNumber = 0;
  memberId = '';
  #generation = -1;
  /**
   * Counts this client's joins. Its heartbeat and commit loops stop at the next join. The generation cannot be used to
   * detect that: a new coordinator continues from the last stable generation, so a member may join the same generation
   * twice.
   */
  #joins = 0;
  #positions = new Map<number, number>();
  #waiting: Reply<never> | undefined;

  constructor(world: World, name: string, group: string, isStatic: boolean) {
    this.#world = world;
    this.#name = name;
    this.#group = group;
    this.#instanceId = isStatic ? name : null;
    world.group(group).clients.add(this);
  }

  start(): void {
    this.isUp = true;
    this.memberId = '';
    this.#join();
    this.#later(20_000 + this.#world.randomBelow(100_000), () => this.#end());
  }

  #end(): void {
    const world = this.#world;
    if (world.isChurnOver) return;
    const watched = world.group(this.#group);
    if (world.chance(0.4) && this.memberId !== '' && this.#instanceId === null) {
      watched.lastResponseAt = world.now;
      const members = [{ memberId: this.memberId, instanceId: null }];
      world.submit({ type: 'leave', group: this.#group, members, to: IGNORE_REPLY });
    } else {
      watched.expiredBy = world.now + SESSION_MS;
      // a process that exits closes its sockets; a machine that loses power does not
      if (this.#waiting !== undefined && world.chance(0.7))
        world.submit({ type: 'hangUp', group: this.#group, to: this.#waiting });
    }
    this.isUp = false;
    this.partitions = [];
    this.#runNumber++;
    world.after(world.randomBelow(this.#instanceId === null ? 40_000 : 15_000), () => this.start());
  }

  #join(): void {
    this.#joins++;
    this.partitions = [];
    this.#recordResponse();
    const { randomBelow } = this.#world;
    this.#request<JoinAnswer>(
      (to) => ({
        type: 'join',
        group: this.#group,
        memberId: this.memberId,
        instanceId: this.#instanceId,
        to,
        clientId: this.#name,
        clientHost: 'h',
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: 60_000,
        protocolType: 'consumer',
        protocols: protocolsOf('range'),
        freshId: `${this.#name}-${this.#world.uuid()}`,
        requiresKnownMemberId: true,
        canSkipAssignment: false,
      }),
      (answer) => {
        if (answer.error === 'MEMBER_ID_REQUIRED') this.memberId = answer.memberId;
        if (answer.error !== 'NONE') {
          this.#rejoin(answer.error);
          return;
        }
        this.memberId = answer.memberId;
        this.#generation = answer.generation;
        const leads = answer.leader === answer.memberId;
        const assignmentMs = leads ? randomBelow.call(this.#world, this.#world.chance(0.1) ? 3000 : 50) : 1;
        this.#later(assignmentMs, () => this.#sync(answer.members.map(({ memberId }) => memberId)));
      },
    );
  }

  #sync(members: readonly string[]): void {
    this.#recordResponse();
    const shares = members.map((_, i) => [...Array(PARTITIONS).keys()].filter((p) => p % members.length === i).join());
    const assignments = new Map(members.map((id, i) => [id, Buffer.from(shares[i] ?? '')]));
    this.#request<SyncAnswer>(
      (to) => ({
        type: 'sync',
        group: this.#group,
        memberId: this.memberId,
        generation: this.#generation,
        assignments,
        to,
        instanceId: this.#instanceId,
        protocolType: null,
        protocol: null,
      }),
      ({ error, assignment }) => {
        if (error !== 'NONE') {
          this.#rejoin(error);
          return;
        }
        const share = Buffer.from(assignment).toString();
        const partitions = share === '' ? [] : share.split(',').map(Number);
        for (const one of partitions) this.#world.recordAssignment(this.#group, this.#generation, one, this.#name);
        this.#resume(partitions);
      },
    );
  }

  #resume(partitions: number[]): void {
    const { acknowledged } = this.#world.group(this.#group);
    const before = [...acknowledged];
    const positions = partitions.map((partition) => ({ topicId: TOPIC, partition }));
    this.#request<readonly FetchedOffset[]>(
      (to) => ({ type: 'offsets', group: this.#group, positions, to }),
      (found) => {
        this.#positions = new Map(found.map(({ partition, committed }) => [partition, committed.offset]));
        for (const one of partitions)
          if ((this.#positions.get(one) ?? -1) < (before[one] ?? -1))
            this.#world.problems.push(`${this.#group}/${one} went back from ${before[one]}`);
        this.partitions = partitions;
        this.#heartbeat();
        this.#commitPeriodically();
      },
    );
  }

  #heartbeat(): void {
    const joins = this.#joins;
    this.#later(3000, () => {
      if (joins !== this.#joins) return;
      this.#request<ErrorName>(
        (to) => ({ type: 'heartbeat', group: this.#group, ...this.#self(), to }),
        (error) => {
          if (joins !== this.#joins) return;
          if (error === 'NONE') this.#heartbeat();
          // the client finishes processing its records before it rejoins
          else this.#later(this.#world.randomBelow(this.#world.chance(0.1) ? 5000 : 100), () => this.#rejoin(error));
        },
      );
    });
  }

  #commitPeriodically(): void {
    const joins = this.#joins;
    this.#later(2000 + this.#world.randomBelow(6000), () => {
      if (joins !== this.#joins || this.partitions.length === 0) return;
      const offsets = this.partitions.map((partition) => {
        const offset = (this.#positions.get(partition) ?? 0) + this.#world.randomBelow(100);
        this.#positions.set(partition, offset);
        return { topicId: TOPIC, partition, offset, leaderEpoch: 0, metadata: '' };
      });
      const { acknowledged } = this.#world.group(this.#group);
      this.#request<readonly ErrorName[]>(
        (to) => ({ type: 'commit', group: this.#group, ...this.#self(), retentionMs: -1, offsets, to }),
        (errors) => {
          this.#world.commits++;
          for (const [i, { partition, offset }] of offsets.entries())
            if (errors[i] === 'NONE') acknowledged[partition] = Math.max(acknowledged[partition] ?? -1, offset);
          this.#commitPeriodically();
        },
      );
    });
  }

  #self() {
    return { memberId: this.memberId, generation: this.#generation, instanceId: this.#instanceId };
  }

  /** Rejoins after an error, as real clients do. */
  #rejoin(error: ErrorName): void {
    this.#generation = -1;
    if (error === 'UNKNOWN_MEMBER_ID') this.memberId = '';
    else if (!RETRIABLE_ERRORS.has(error)) this.#world.problems.push(`${this.#name} got the unexpected error ${error}`);
    this.#join();
  }

  /** Records that a live member has responded. */
  #recordResponse(): void {
    const watched = this.#world.group(this.#group);
    watched.lastResponseAt = Math.max(watched.lastResponseAt, this.#world.now);
  }

  #later(ms: number, run: () => void): void {
    const life = this.#runNumber;
    this.#world.after(ms, () => {
      if (life === this.#runNumber) run();
    });
  }

  #request<A>(command: (to: Reply<A>) => GroupCommand, then: (answer: A) => void): void {
    const life = this.#runNumber;
    const joins = this.#joins;
    // a commit that was retried after a join would overtake the positions fetched since; real clients finish or drop
    // their commits before they join
    const retry = (): void => {
      if (joins === this.#joins) this.#request(command, then);
    };
    const ended = (run: () => void): void => {
      if (life === this.#runNumber) {
        this.#waiting = undefined;
        run();
        return;
      }
      // the client is gone, which the coordinator detects through the session timeout
      this.#world.group(this.#group).expiredBy = this.#world.now + SESSION_MS;
    };
    const to: Reply<A> = {
      answered: (answer) => ended(() => then(answer)),
      failed: () => ended(() => this.#later(100, retry)),
    };
    this.#waiting = to;
    this.#world.submit(command(to));
  }
}

const RETRIABLE_ERRORS: ReadonlySet<ErrorName> = new Set([
  'MEMBER_ID_REQUIRED',
  'REBALANCE_IN_PROGRESS',
  'ILLEGAL_GENERATION',
]);
const IGNORE_REPLY: Reply<unknown> = { answered: () => {}, failed: () => {} };
