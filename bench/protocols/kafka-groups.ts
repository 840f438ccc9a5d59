/**
 * `npm run bench -- groups [--members 1000 --groups 200 --seconds 30 --seed S]`: group members join, crash, leave and
 * rejoin over real sockets against the real server, while a producer keeps writing. Prints how long rebalances take
 * once no member is blocking them, and the producer's rate before and during the test. Exits with 1 if a rebalance
 * takes longer than 5 s.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encodeBatch } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import {
  commitOffset,
  heartbeat,
  joinGroup,
  leaveGroup,
  type Membership,
  syncGroup,
} from '../../test/support/group-wire.ts';
import { KafkaWire } from '../../test/support/kafka-wire.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { closedLoop, type LoopResult } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';

const { values: flags } = parseArgs({
  options: {
    members: { type: 'string', default: '1000' },
    groups: { type: 'string', default: '200' },
    seconds: { type: 'string', default: '30' },
    seed: { type: 'string', default: String(Math.floor(Math.random() * 2 ** 31)) },
  },
});
const MAX_REBALANCE_MS = 5000;
const SESSION_MS = 6000;
const HEARTBEAT_MS = 1000;
const TOPIC = 'read';
const PARTITIONS = 10;
const PRODUCERS = 16;
const MEMBER_ID_REQUIRED = 79;
const UNKNOWN_MEMBER_ID = 25;
/**
 * Error codes that are expected when members join and leave, including ILLEGAL_GENERATION and REBALANCE_IN_PROGRESS.
 */
const EXPECTED_ERRORS: ReadonlySet<number> = new Set([0, 22, UNKNOWN_MEMBER_ID, 27, MEMBER_ID_REQUIRED]);

const random = new SeededRandom(Number(flags.seed));
const seconds = Number(flags.seconds);
const data = await mkdtemp(join(tmpdir(), 'robust-groups-'));
console.log(`${await machineFacts(data)}\nseed ${flags.seed}`);
const server = new ServerProcess({ data });
let isOver = false;
/** Counts of unexpected error codes. */
const unexpectedErrors = new Map<number, number>();

/** One generation of a group, as its members see it. */
interface Generation {
  /** Time of the last JoinGroup that the generation waited for. */
  lastJoinAt: number;
  /** The time at which each member received its assignment. */
  readonly assignedAt: Map<string, number>;
}

class Group {
  readonly id: string;
  readonly generations = new Map<number, Generation>();
  /** When the sessions of crashed members expire. Each time may be up to one heartbeat early. */
  readonly sessionExpiryTimes: number[] = [];

  constructor(id: string) {
    this.id = id;
  }

  of(generation: number): Generation {
    const known = this.generations.get(generation) ?? { lastJoinAt: 0, assignedAt: new Map() };
    this.generations.set(generation, known);
    return known;
  }

  /** For each generation, the time from when no member blocked the rebalance until all had their assignments. */
  durations(): number[] {
    return [...this.generations.values()].flatMap(({ lastJoinAt: askedAt, assignedAt: told }) => {
      if (told.size === 0) return [];
      const lastAssignedAt = Math.max(...told.values());
      return (
        lastAssignedAt -
        Math.max(askedAt, ...this.sessionExpiryTimes.filter((at) => at - HEARTBEAT_MS <= lastAssignedAt))
      );
    });
  }
}

try {
  await server.ready();
  const { kafka: port } = server.ports;
  const wires = await Promise.all(Array.from({ length: PRODUCERS }, () => KafkaWire.open(port)));
  await wires[0]?.createTopic('written', 1);
  await wires[0]?.createTopic(TOPIC, PARTITIONS);
  const alone = await produce(wires, Math.min(10, seconds));
  const groups = Array.from({ length: Number(flags.groups) }, (_, i) => new Group(`group-${i}`));
  const members = Array.from({ length: Number(flags.members) }, (_, i) =>
    runMember(port, groups[i % groups.length] as Group),
  );
  const meanwhile = await produce(wires, seconds);
  isOver = true;
  await Promise.all(members);
  for (const wire of wires) wire.close();

  const durations = groups.flatMap((group) => group.durations()).sort((a, b) => a - b);
  const at = (share: number): string => (durations[Math.ceil(share * durations.length) - 1] ?? Number.NaN).toFixed(0);
  console.log(
    `${durations.length} rebalances of ${members.length} members in ${groups.length} groups, other errors: ${JSON.stringify([...unexpectedErrors])}`,
  );
  console.log(
    `rebalance time once no member was blocking it: median ${at(0.5)} ms, p99 ${at(0.99)} ms, longest ${at(1)} ms`,
  );
  console.log(`producer alone: ${formatResult(alone)}\nproducer meanwhile: ${formatResult(meanwhile)}`);
  if (!(Number(at(1)) <= MAX_REBALANCE_MS) || unexpectedErrors.size > 0) process.exitCode = 1;
} finally {
  await server.stop();
  await rm(data, { recursive: true });
}

function produce(wires: readonly KafkaWire[], forSeconds: number): Promise<LoopResult> {
  const value = Buffer.alloc(1000, 'x');
  return closedLoop(wires.length, forSeconds, (client, done) => {
    const batch = encodeBatch([{ timestamp: 1, key: null, value }]);
    wires[client]?.produce('written', 0, batch).then(({ error }) => done(error === 0 ? undefined : error), done);
  });
}

function formatResult({ perSecond, p50Ms, p99Ms }: LoopResult): string {
  return `${perSecond.toFixed(0)} records/s, median ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms`;
}

interface Member extends Membership {
  generation: number;
  memberId: string;
  /** When the coordinator last heard from this member. */
  lastContactAt: number;
}

/** Repeatedly joins the group, participates for a while, and leaves or crashes. */
async function runMember(port: number, group: Group): Promise<void> {
  while (!isOver) {
    await sleep(random.next() * 3000);
    const wire = await KafkaWire.open(port);
    const endsAt = performance.now() + 5000 + random.next() * 20_000;
    const member: Member = { group: group.id, generation: -1, memberId: '', lastContactAt: 0 };
    while (!isOver && performance.now() < endsAt) {
      const error = await runGeneration(wire, group, member, endsAt);
      if (error === UNKNOWN_MEMBER_ID) member.memberId = '';
      if (!EXPECTED_ERRORS.has(error)) unexpectedErrors.set(error, (unexpectedErrors.get(error) ?? 0) + 1);
    }
    // a third of the members send LeaveGroup; the others just disconnect
    if (random.next() < 0.33) await leaveGroup(wire, member);
    else group.sessionExpiryTimes.push(member.lastContactAt + SESSION_MS);
    wire.close();
  }
}

/** Participates in one generation until it ends or the member stops. @returns the error that ended it */
async function runGeneration(wire: KafkaWire, group: Group, member: Member, endsAt: number): Promise<number> {
  const askedAt = performance.now();
  const { error, generation, memberId, leader, members } = await joinGroup(wire, member, [TOPIC], SESSION_MS);
  member.lastContactAt = performance.now();
  if (error === MEMBER_ID_REQUIRED) member.memberId = memberId;
  if (error !== 0) return error;
  member.generation = generation;
  const current = group.of(generation);
  if (current.assignedAt.size === 0) current.lastJoinAt = Math.max(current.lastJoinAt, askedAt);
  const shares = leader === memberId ? members.map((id, i) => [id, partitionsOf(i, members.length)] as const) : [];
  const synced = await syncGroup(wire, member, new Map(shares));
  if (synced.error !== 0) return synced.error;
  member.lastContactAt = performance.now();
  if (!current.assignedAt.has(memberId)) current.assignedAt.set(memberId, member.lastContactAt);
  for (let offset = 0; !isOver && performance.now() < endsAt; offset++) {
    const [shard] = synced.shards;
    const refusal = shard === undefined ? 0 : await commitOffset(wire, member, shard, offset);
    member.lastContactAt = performance.now();
    const told = await heartbeat(wire, member);
    if (refusal !== 0 || told !== 0) return refusal === 0 ? told : refusal;
    await sleep(HEARTBEAT_MS);
  }
  return 0;
}

function partitionsOf(index: number, count: number) {
  const all = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: TOPIC, partition }));
  return all.filter(({ partition }) => partition % count === index);
}
