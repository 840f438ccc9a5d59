/**
 * Simulates members that join, crash, leave, rejoin and respond slowly, on a virtual clock. The group state machine
 * runs behind a host that takes a moment to make records durable and is occasionally replaced. The guarantees that
 * clients rely on are checked throughout.
 */
import type { Step } from '@robustmq/broker-common';
import { SeededRandom } from '@robustmq/core/testing';
import type { ErrorName } from '../../src/error-codes.ts';
import type { FetchedOffset, GroupCommand } from '../../src/groups/commands.ts';
import { groupMachine } from '../../src/groups/group-machine.ts';
import type { Groups } from '../../src/groups/groups.ts';
import type { JoinAnswer, SyncAnswer } from '../../src/groups/members.ts';
import type { Out, Reply } from '../../src/groups/step-context.ts';
import { DEFAULT_SETTINGS } from '../../src/settings.ts';
import { protocolsOf, storedIn } from './group-script.ts';

const SESSION_MS = 10_000;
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

class World implements ChurnReport {
  now = 1_000_000;
  rebalances = 0;
  commits = 0;
  owners = 0;
  longestEndMs = 0;
  readonly problems: string[] = [];
  /** Once this is set, no more members crash or leave. */
  isChurnOver = false;
  readonly #random: SeededRandom;
  readonly #scheduled = new Map<number, (() => void)[]>();
  readonly #machine = groupMachine({ ...DEFAULT_SETTINGS, groupInitialRebalanceDelayMs: 500 });
  #state: Groups = this.#machine.create();
  readonly #log = new Map<string, Uint8Array>();
  /** Steps that are not durable yet. */
  #steps: Step<Out>[] = [];
  readonly #groups = new Map<string, TrackedGroup>();
  /** The client that reads each partition, by group and generation. */
  readonly #owners = new Map<string, string>();

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.after(this.randomBelow(15_000), () => this.#changeOwner());
    this.after(5000, () => this.#compareWithLog());
  }

  randomBelow(limit: number): number {
    return Math.floor(this.#random.next() * limit);
  }

  chance(of: number): boolean {
    return this.#random.next() < of;
  }

  uuid(): string {
    return this.#random.uuid();
  }

  after(ms: number, run: () => void): void {
    const at = this.now + Math.max(1, ms);
    const others = this.#scheduled.get(at);
    if (others === undefined) this.#scheduled.set(at, [run]);
    else others.push(run);
  }

  run(ms: number): void {
    for (const until = this.now + ms; this.now < until; ) {
      this.now++;
      if (this.#machine.due(this.#state) <= this.now) this.#applyStep(this.#machine.tick(this.#state, this.now));
      for (const run of this.#scheduled.get(this.now) ?? []) run();
      this.#scheduled.delete(this.now);
    }
  }

  submit(command: GroupCommand): void {
    this.#applyStep(
      this.#machine.handle(this.#state, command, this.now),
      'group' in command ? command.group : undefined,
    );
  }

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
      const group = this.#state.get(id);
      const alive = [...clients].filter(({ isUp }) => isUp);
      const read = alive.flatMap(({ partitions }) => partitions).sort((a, b) => a - b);
      const isFullyAssigned = alive.length === 0 || read.join() === [...Array(PARTITIONS).keys()].join();
      if (group?.members.size !== alive.length || !isFullyAssigned)
        this.problems.push(`${id}: ${group?.phase} with ${group?.members.size} members, ${alive.length} live, ${read}`);
    }
  }

  #applyStep(step: Step<Out>, group?: string): void {
    for (const record of step.records) this.#machine.apply(this.#state, record);
    for (const id of group === undefined ? this.#groups.keys() : [group]) this.#trackRebalance(id);
    if (step.records.length + step.out.length === 0) return;
    this.#steps.push(step);
    // the log writes all pending steps in one batch
    if (this.#steps.length === 1) this.after(1 + this.randomBelow(5), () => this.#flushLog());
  }

  #flushLog(): void {
    const steps = this.#steps.splice(0);
    for (const { key, value } of steps.flatMap(({ records }) => records)) {
      this.#log.delete(key);
      if (value !== null) this.#log.set(key, value);
    }
    for (const { to, answer } of steps.flatMap(({ out }) => out)) to.answered(answer);
  }

  /** Another node takes over with the durable state, which includes some changes that were never acknowledged. */
  #changeOwner(): void {
    if (this.isChurnOver) return;
    const owed = this.#machine.owed(this.#state);
    const lost = this.#steps;
    this.owners++;
    this.#steps = lost.slice(0, this.randomBelow(lost.length + 1));
    const rest = lost.slice(this.#steps.length);
    const kept = this.#steps.flatMap(({ out }) => out);
    this.#steps = this.#steps.map(({ records }) => ({ records, out: [] }));
    this.#flushLog();
    this.#state = this.#replayed();
    this.#machine.loaded?.(this.#state, this.now);
    // members that died unnoticed get a full session timeout again
    for (const [id, watched] of this.#groups) {
      watched.isRebalancing = false;
      const alive = new Set([...watched.clients].map(({ memberId }) => memberId));
      const members = [...(this.#state.get(id)?.members.keys() ?? [])];
      if (members.some((member) => !alive.has(member))) watched.expiredBy = this.now + SESSION_MS;
    }
    for (const { to } of [...kept, ...rest.flatMap(({ out }) => out), ...owed]) to.failed(new Error('gone') as never);
    this.after(4000 + this.randomBelow(20_000), () => this.#changeOwner());
  }

  #replayed(): Groups {
    const state = this.#machine.create();
    for (const [key, value] of this.#log) this.#machine.apply(state, { key, value });
    for (const { records } of this.#steps) for (const record of records) this.#machine.apply(state, record);
    return state;
  }

  /** Checks that replaying the log gives the in-memory state. */
  #compareWithLog(): void {
    const [memory, replayed] = [this.#state, this.#replayed()].map(storedIn);
    if (memory !== replayed) this.problems.push(`at ${this.now} the state in memory is not the one in the log`);
    this.after(5000, () => this.#compareWithLog());
  }

  #trackRebalance(id: string): void {
    const watched = this.group(id);
    const phase = this.#state.get(id)?.phase ?? 'Empty';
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
