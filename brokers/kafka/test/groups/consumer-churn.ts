/**
 * Simulates groups of the consumer protocol. Members crash, leave, revoke slowly and lose replies. In every second
 * group they restart with a random protocol, and in the others the topics grow and are recreated. Two clients must
 * never read one partition at the same instant.
 */
import type { ErrorName } from '../../src/error-codes.ts';
import type { GroupCommand } from '../../src/groups/commands.ts';
import type { ConsumerHeartbeatAnswer } from '../../src/groups/consumer/commands.ts';
import { type Partitions, partitionsFrom } from '../../src/groups/consumer/partitions.ts';
import { assignedPartitions, encodeAssignment, ownedPartitions } from '../../src/groups/consumer-protocol.ts';
import type { JoinAnswer, SyncAnswer } from '../../src/groups/members.ts';
import type { Reply } from '../../src/groups/step-context.ts';
import { FakeTopics } from './fake-topics.ts';
import { subscription } from './group-script.ts';
import { SESSION_MS, SimulatedHost } from './simulated-host.ts';

/** The topic of the groups that mix protocols. */
const FIXED = 'fixed';
const FIXED_PARTITIONS = 12;
const REBALANCE_MS = 20_000;
const LOST_REPLIES = 0.05;

export function consumerChurn(options: { seed: number; members: number; groups: number; forMs: number }): World {
  const world = new World(options.seed);
  for (let i = 0; i < options.members; i++) {
    const group = i % options.groups;
    const start = (): void => {
      const isMixed = group % 2 === 0;
      const Kind = isMixed && world.chance(0.65) ? ClassicClient : ConsumerClient;
      const topics = isMixed ? [FIXED] : [['grows'], ['grows', 'recreated']][world.randomBelow(2)];
      const client = new Kind(world, `g${group}`, i % 3 === 0 ? `instance-${i}` : null, topics);
      world.clients.add(client);
      client.start();
      world.after(5000 + world.randomBelow(60_000), () => {
        if (world.isChurnOver) return;
        client.stop(world.chance(0.6));
        world.after(world.randomBelow(15_000), start);
      });
    };
    world.after(world.randomBelow(20_000), start);
  }
  world.run(options.forMs);
  world.isChurnOver = true;
  world.run(90_000);
  world.checkConverged();
  return world;
}

class World extends SimulatedHost {
  handovers = 0;
  downgrades = 0;
  readonly topics = new FakeTopics();
  readonly clients = new Set<Client>();
  /** By group, topic id and partition. */
  readonly readers = new Map<string, Client>();
  readonly #upgraded = new Set<string>();

  constructor(seed: number) {
    super(seed);
    this.topics.set(FIXED, FIXED_PARTITIONS);
    this.#changeTopics(4);
  }

  checkConverged(): void {
    for (const [id, clients] of Map.groupBy(this.clients, ({ group }) => group)) {
      const group = this.state.get(id);
      const { topics } = this.topics.resolve(clients.flatMap((client) => client.topics));
      const expected = topics.flatMap(({ id, partitions }) =>
        Array.from({ length: partitions }, (_, p) => `${id}/${p}`),
      );
      const read = clients.flatMap((client) => keysOf(client.reading));
      const isClassic = clients.every((client) => client instanceof ClassicClient);
      const isSettled = group?.state === 'Stable' && group.size === clients.length;
      if (!isSettled || isClassic !== (group.consumer === undefined) || read.sort().join() !== expected.sort().join())
        this.problems.push(`${id}: ${group?.state} with ${group?.size} members, ${clients.length} live, ${read}`);
    }
  }

  protected override stepApplied(id: string | undefined): void {
    if (id === undefined) return;
    const group = this.state.get(id);
    if (group?.consumer !== undefined) this.#upgraded.add(id);
    else if (this.#upgraded.delete(id) && group?.phase === 'PreparingRebalance') this.downgrades++;
  }

  #changeTopics(partitions: number): void {
    if (this.isChurnOver) return;
    this.topics.set('grows', partitions);
    if (this.chance(0.3)) this.topics.byName.delete('recreated');
    else this.topics.set('recreated', 1 + this.randomBelow(6), this.uuid());
    this.after(this.randomBelow(30_000), () => this.#changeTopics(partitions + 1));
  }
}

/** One run of a consumer's process. */
class Client {
  readonly group: string;
  readonly topics: readonly string[];
  reading: Partitions = new Map();
  protected readonly world: World;
  protected readonly instanceId: string | null;
  protected memberId = '';

  constructor(world: World, group: string, instanceId: string | null, topics: readonly string[]) {
    this.world = world;
    this.group = group;
    this.instanceId = instanceId;
    this.topics = topics;
  }

  protected exit(): void {
    this.read(new Map());
    this.world.clients.delete(this);
  }

  protected read(partitions: Partitions): void {
    const { readers, problems, now } = this.world;
    const before = keysOf(this.reading);
    for (const key of before) readers.delete(`${this.group} ${key}`);
    for (const key of keysOf(partitions)) {
      const other = readers.get(`${this.group} ${key}`);
      if (other !== undefined)
        problems.push(`${now}: ${this.group} ${key} is read by ${other.memberId} and ${this.memberId}`);
      readers.set(`${this.group} ${key}`, this);
      if (!before.includes(key)) this.world.handovers++;
    }
    this.reading = partitions;
  }

  protected losesAny(next: Partitions): boolean {
    const kept = keysOf(next);
    return keysOf(this.reading).some((key) => !kept.includes(key));
  }

  protected later(ms: number, run: () => void): void {
    this.world.after(ms, () => this.world.clients.has(this) && run());
  }

  protected afterProcessing(run: () => void): void {
    this.later(this.world.randomBelow(this.world.chance(0.2) ? 4000 : 50), run);
  }

  protected request<A>(command: object, then: (answer: A) => void, retry: () => void): void {
    const { world, group, memberId, instanceId } = this;
    const isLost = !world.isChurnOver && world.chance(LOST_REPLIES);
    const to: Reply<A> = {
      answered: (answer) => (isLost ? this.later(500, retry) : this.later(world.randomBelow(20), () => then(answer))),
      failed: () => this.later(100, retry),
    };
    const common = { group, memberId, instanceId, clientId: 'c', clientHost: 'h', lookup: world.topics, to };
    world.submit({ ...common, ...command } as GroupCommand);
  }

  protected expect(error: ErrorName, ...expected: ErrorName[]): void {
    if (!expected.includes(error)) this.world.problems.push(`${this.world.now}: ${this.memberId} got ${error}`);
  }
}

class ConsumerClient extends Client {
  #epoch = 0;
  #target: Partitions = new Map();
  #reported: Partitions | undefined;
  #assignor = 'uniform';

  start(): void {
    this.memberId = `consumer-${this.world.uuid()}`;
    if (this.world.chance(0.3)) this.#assignor = 'range';
    this.#heartbeat(true);
  }

  stop(isClean: boolean): void {
    this.exit();
    if (isClean) this.request({ type: 'consumerHeartbeat', epoch: this.instanceId === null ? -1 : -2 }, noop, noop);
  }

  #heartbeat(isFull: boolean): void {
    const command = {
      type: 'consumerHeartbeat',
      epoch: this.#epoch,
      rackId: null,
      regex: null,
      rebalanceTimeoutMs: isFull ? REBALANCE_MS : null,
      topicNames: isFull ? this.topics : null,
      assignor: isFull ? this.#assignor : null,
      owned: isFull || this.#reported !== this.reading ? this.reading : null,
    };
    this.#reported = this.reading;
    this.request<ConsumerHeartbeatAnswer>(
      command,
      (answer) => this.#handle(answer),
      () => this.#heartbeat(true),
    );
  }

  #handle(answer: ConsumerHeartbeatAnswer): void {
    if ('error' in answer) {
      // a member that keeps sending heartbeats is never fenced, but a crashed one holds its instance id for a while
      this.expect(answer.error, 'UNRELEASED_INSTANCE_ID');
      this.later(1000, () => this.#heartbeat(true));
      return;
    }
    this.#epoch = answer.epoch;
    this.#target = answer.assignment ?? this.#target;
    if (this.losesAny(this.#target)) this.afterProcessing(() => this.read(this.#target));
    else this.read(this.#target);
    this.later(answer.intervalMs, () => this.#heartbeat(false));
  }
}

/** Rebalances eagerly or cooperatively. As the leader of a classic group, it computes the assignment. */
class ClassicClient extends Client {
  #generation = -1;
  #isEager = false;

  start(): void {
    this.#isEager = this.world.chance(0.5);
    this.#join();
  }

  stop(isClean: boolean): void {
    this.exit();
    const members = [{ memberId: this.memberId, instanceId: null }];
    if (isClean && this.instanceId === null) this.request({ type: 'leave', members }, noop, noop);
  }

  #join(): void {
    if (this.#isEager) this.read(new Map());
    const owned = encodeAssignment([...this.reading].map(([topic, partitions]) => ({ topic, partitions })));
    const metadata = Buffer.concat([Buffer.of(0, 1), subscription(FIXED).subarray(2), owned.subarray(2, -4)]);
    const command = {
      type: 'join',
      sessionTimeoutMs: SESSION_MS,
      rebalanceTimeoutMs: REBALANCE_MS,
      protocolType: 'consumer',
      protocols: [{ name: 'simulated', metadata }],
      freshId: `classic-${this.world.uuid()}`,
      requiresKnownMemberId: true,
      canSkipAssignment: false,
    };
    const joined = (answer: JoinAnswer): void => {
      if (answer.error === 'NONE' || answer.error === 'MEMBER_ID_REQUIRED') this.memberId = answer.memberId;
      this.#generation = answer.generation;
      if (answer.error === 'NONE') this.#sync(answer);
      else this.#rejoin(answer.error);
    };
    this.request(command, joined, () => this.#join());
  }

  #sync({ members }: JoinAnswer): void {
    const owned = members.map(({ metadata }) => ownedPartitions(metadata)[0]?.partitions ?? []);
    const assignments = new Map(
      members.map(({ memberId }, i) => {
        const isFree = (p: number): boolean => owned.every((some, j) => j === i || !some.includes(p));
        const partitions = [...Array(FIXED_PARTITIONS).keys()].filter((p) => p % members.length === i && isFree(p));
        return [memberId, encodeAssignment([{ topic: FIXED, partitions }])];
      }),
    );
    const synced = ({ error, assignment }: SyncAnswer): void => {
      const next = partitionsFrom((assignedPartitions(assignment) ?? []).map((one) => [one.topic, one.partitions]));
      if (error !== 'NONE') this.#rejoin(error);
      else if (this.losesAny(next))
        this.afterProcessing(() => {
          this.read(next);
          this.#join();
        });
      else {
        this.read(next);
        this.#heartbeat();
      }
    };
    const command = { type: 'sync', generation: this.#generation, assignments, protocolType: null, protocol: null };
    this.request(command, synced, () => this.#join());
  }

  #heartbeat(): void {
    const answered = (error: ErrorName): void => {
      if (error === 'NONE') this.later(3000, () => this.#heartbeat());
      else if (error === 'REBALANCE_IN_PROGRESS') this.afterProcessing(() => this.#rejoin(error));
      else this.#rejoin(error);
    };
    this.request({ type: 'heartbeat', generation: this.#generation }, answered, () => this.#heartbeat());
  }

  #rejoin(error: ErrorName): void {
    this.expect(error, 'MEMBER_ID_REQUIRED', 'REBALANCE_IN_PROGRESS', 'ILLEGAL_GENERATION', 'UNKNOWN_MEMBER_ID');
    if (error === 'UNKNOWN_MEMBER_ID') this.memberId = '';
    if (error === 'UNKNOWN_MEMBER_ID' || error === 'ILLEGAL_GENERATION') this.read(new Map());
    this.#join();
  }
}

function keysOf(all: Partitions): string[] {
  return [...all].flatMap(([topicId, partitions]) => partitions.map((partition) => `${topicId}/${partition}`));
}

function noop(): void {}
