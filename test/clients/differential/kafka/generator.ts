/** Generates random steps over very few names, so that features often interact. */
import type { SeededRandom } from '@robustmq/core/internal/testing';

export const TOPICS = ['a', 'b'];
export const GROUPS = ['g', 'h'];
/** Producers `x1` and `x2` share the transactional id `x`, so they fence each other. */
const TRANSACTIONAL = ['x1', 'x1', 'x1', 'x2', 'y1', 'y1'];
export const TRANSACTIONAL_IDS = ['x', 'y'];
/** Members whose name starts with `s` are static members. */
const MEMBERS = ['m1', 'm2', 's1', 's2'];
const CONSUMER_REQUESTS = [
  'heartbeat',
  'commit',
  'commit',
  'oldCommit',
  'fetch',
  'fetch',
  'deleteOffset',
  'describeClassic',
  'deleteGroup',
] as const;
export const CONFIGS: Readonly<Record<string, readonly string[]>> = {
  'cleanup.policy': ['compact', 'delete', 'compact,delete'],
  'max.message.bytes': ['500', '100000'],
  'message.timestamp.type': ['LogAppendTime', 'CreateTime'],
  'retention.ms': ['-1', '86400000'],
};

export interface Partition {
  readonly topic: string;
  readonly partition: number;
}

export type Step = ReturnType<Kinds[keyof Kinds]>;
export type StepOf<Name extends Step['do']> = Extract<Step, { do: Name }>;
type Kinds = ReturnType<typeof kindsOfSteps>;

/** Relative frequencies; the default is 1. */
const WEIGHTS: Partial<Record<Step['do'], number>> = {
  produce: 4,
  produceInTransaction: 5,
  commitInTransaction: 3,
  endTransaction: 4,
  fetch: 2,
  listOffsets: 2,
  deleteRecords: 2,
  join: 4,
  leave: 2,
  commit: 3,
  fetchOffsets: 2,
  consumerJoin: 3,
  consumerRequest: 4,
};

export function generate(random: SeededRandom): Step[] {
  const kinds = kindsOfSteps(random);
  // each scenario omits some kinds of step, so that the others interact more often
  const chosen = Object.values(kinds).filter(() => random.next() < 0.6);
  const weighted = chosen.flatMap((kind) => Array.from({ length: WEIGHTS[kind().do] ?? 1 }, () => kind));
  const steps: Step[] = [{ ...kinds.createTopic(), topic: 'a' }];
  if (random.next() < 0.5) steps.push({ ...kinds.createTopic(), topic: 'b' });
  while (steps.length < 40) {
    const step = pickFrom(random, weighted)();
    steps.push(step);
    if (step.do === 'deleteTopic' && random.next() < 0.7) steps.push({ ...kinds.createTopic(), topic: step.topic });
  }
  return steps;
}

function kindsOfSteps(random: SeededRandom) {
  const pick = <T>(items: readonly T[]): T => pickFrom(random, items);
  const below = (limit: number): number => Math.floor(random.next() * limit);
  const chance = (probability: number): boolean => random.next() < probability;
  const topic = () => ({ topic: pick(['a', 'a', 'a', 'b']) });
  const partition = () => ({ ...topic(), partition: pick([0, 0, 0, 0, 1]) });
  const group = () => ({ group: pick(['g', 'g', 'g', 'h']) });
  const member = () => ({ ...group(), member: pick(MEMBERS) });
  const committer = () => ({ ...group(), member: pick([...MEMBERS, 'none', 'none']), isStale: chance(0.15) });
  const config = (name = pick(Object.keys(CONFIGS))) => ({ name, value: pick(CONFIGS[name]) });
  const batch = () => ({
    ...partition(),
    times: Array.from({ length: 1 + below(3) }, () => below(20)),
    shape: pick(['plain', 'plain', 'plain', 'plain', 'gzip', 'large', 'keyless'] as const),
  });
  const step =
    <Name extends string, Fields>(name: Name, fields: () => Fields) =>
    () => ({ do: name, ...fields() });
  return {
    createTopic: step('createTopic', () => ({
      ...topic(),
      partitions: 1 + below(2),
      configs: chance(0.2) ? [config()] : [],
    })),
    deleteTopic: step('deleteTopic', topic),
    addPartitions: step('addPartitions', () => ({ ...topic(), count: 2 + below(2) })),
    alterConfig: step('alterConfig', () => ({ ...topic(), ...config(), isReset: chance(0.25) })),
    describeTopic: step('describeTopic', topic),
    produce: step('produce', () => ({ producer: pick(['plain', 'idempotent']), ...batch() })),
    resend: step('resend', () => ({ producer: pick(['idempotent', 'idempotent', 'x1', 'y1']), back: below(4) })),
    initProducer: step('initProducer', () => ({
      producer: pick(['idempotent', ...TRANSACTIONAL]),
      keepsId: chance(0.4),
    })),
    produceInTransaction: step('produceInTransaction', () => ({ producer: pick(TRANSACTIONAL), ...batch() })),
    commitInTransaction: step('commitInTransaction', () => ({
      producer: pick(TRANSACTIONAL),
      ...committer(),
      ...partition(),
      offset: below(100),
    })),
    endTransaction: step('endTransaction', () => ({
      producer: pick(TRANSACTIONAL),
      isCommit: chance(0.6),
      isRepeated: chance(0.2),
    })),
    expireTransaction: step('expireTransaction', () => ({ producer: pick(TRANSACTIONAL), recovers: chance(0.5) })),
    poll: step('poll', () => ({ ...partition(), isolation: below(2) })),
    describeTransaction: step('describeTransaction', () => ({ id: pick(TRANSACTIONAL_IDS) })),
    describeProducers: step('describeProducers', partition),
    fetch: step('fetch', () => ({
      ...partition(),
      offset: below(6),
      isolation: below(2),
      maxBytes: pick([1, 100_000]),
    })),
    listOffsets: step('listOffsets', () => ({
      ...partition(),
      time: chance(0.5) ? below(22) : -1 - below(5),
      isolation: below(2),
    })),
    deleteRecords: step('deleteRecords', () => ({ ...partition(), offset: below(7) - 1 })),
    join: step('join', () => ({ ...member(), topics: pick([['a'], ['b'], TOPICS]), isRestart: chance(0.5) })),
    heartbeat: step('heartbeat', () => ({ ...member(), isStale: chance(0.3) })),
    leave: step('leave', () => ({ ...member(), isByAdmin: chance(0.3) })),
    commit: step('commit', () => ({ ...committer(), ...partition(), offset: below(100) })),
    fetchOffsets: step('fetchOffsets', () => ({ ...group(), isAll: chance(0.5), requireStable: chance(0.5) })),
    deleteOffset: step('deleteOffset', () => ({ ...group(), ...partition() })),
    describeGroup: step('describeGroup', group),
    listGroups: step('listGroups', () => ({})),
    deleteGroup: step('deleteGroup', group),
    consumerJoin: step('consumerJoin', () => ({
      member: pick(MEMBERS),
      topics: pick([['a'], ['b'], TOPICS]),
      assignor: pick([null, 'uniform', 'range']),
      isRestart: chance(0.5),
    })),
    consumerLeave: step('consumerLeave', () => ({ member: pick(MEMBERS) })),
    consumerRequest: step('consumerRequest', () => ({
      kind: pick(CONSUMER_REQUESTS),
      member: pick(MEMBERS),
      hasWrongEpoch: chance(0.3),
      ...partition(),
      offset: below(100),
    })),
    reconnect: step('reconnect', () => ({})),
    idle: step('idle', () => ({})),
  };
}

function pickFrom<T>(random: SeededRandom, items: readonly T[]): T {
  return items[Math.floor(random.next() * items.length)];
}
