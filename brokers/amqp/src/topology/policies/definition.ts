/** The keys of a policy's definition, and how they combine with the arguments that a client declared. */
import { AmqpError } from '../../errors.ts';
import { type FieldTable, type FieldValue, NO_FIELDS } from '../../model/message.ts';
import { Arguments, ageOf, NEVER, type QueueRules, rulesOf, supportsArgument } from '../../queue/rules.ts';
import { integerOf, textOf } from '../fields.ts';

/** `exchange`, or the type of a queue. */
export type TargetType = 'exchange' | QueueRules['type'];

export const ALTERNATE_KEY = 'alternate-exchange';
const OPERATOR_LIMIT_KEYS = ['message-ttl', 'expires', 'max-length', 'max-length-bytes', 'delivery-limit'];
/** The keys that an operator policy can set. */
const OPERATOR_KEYS = [...OPERATOR_LIMIT_KEYS, 'overflow'];
/** If such a key is set twice, the lower value wins. */
const LIMIT_KEYS = [...OPERATOR_LIMIT_KEYS, 'max-age', 'consumer-timeout'];
/** Each acts like the queue argument of the same name with the prefix `x-`. */
const QUEUE_KEYS = [
  ...LIMIT_KEYS,
  'overflow',
  'dead-letter-exchange',
  'dead-letter-routing-key',
  'dead-letter-strategy',
];

const MIRRORING_KEYS = ['ha-mode', 'ha-params', 'ha-sync-mode', 'ha-promote-on-shutdown', 'ha-promote-on-failure'];
const CLASSIC_ONLY_KEYS = [...MIRRORING_KEYS, 'queue-mode', 'queue-master-locator'];
const QUORUM_ONLY_KEYS = ['delivery-limit', 'dead-letter-strategy', 'target-group-size'];
const STREAM_ONLY_KEYS = ['max-age', 'stream-max-segment-size-bytes', 'initial-cluster-size'];
const MEMORY_KEYS = ['max-in-memory-length', 'max-in-memory-bytes'];
const OTHER_STORAGE_KEYS = [
  ...MEMORY_KEYS,
  'queue-leader-locator',
  'queue-version',
  'ha-sync-batch-size',
  'stream-filter-size-bytes',
];
/** As in RabbitMQ, a policy with one of these keys does not apply at all to a queue of that type. */
const CONFLICTING_KEYS: Readonly<Record<TargetType, readonly string[]>> = {
  exchange: [],
  classic: [...QUORUM_ONLY_KEYS, ...STREAM_ONLY_KEYS],
  quorum: [...CLASSIC_ONLY_KEYS, ...STREAM_ONLY_KEYS],
  stream: [
    ...CLASSIC_ONLY_KEYS,
    ...QUORUM_ONLY_KEYS,
    ...MEMORY_KEYS,
    'message-ttl',
    'expires',
    'max-length',
    'overflow',
    'dead-letter-exchange',
    'dead-letter-routing-key',
  ],
};

/** As in RabbitMQ, a policy's value replaces these declared arguments, even if it is a higher limit. */
const OVERRIDDEN_ARGUMENTS: Readonly<Partial<Record<TargetType, readonly string[]>>> = {
  quorum: ['x-overflow'],
  stream: ['x-max-age', 'x-max-length-bytes'],
};

export function conflictingKeys(definition: FieldTable, type: TargetType): string[] {
  return CONFLICTING_KEYS[type].filter((key) => definition.has(key));
}

/**
 * Whether RabbitMQ knows the key, apart from plug-ins. Those that are not also supported say where and how a queue is
 * stored, which here depends on the engine of the queue's topic.
 */
export function isKnownKey(key: string): boolean {
  const lists = [CLASSIC_ONLY_KEYS, QUORUM_ONLY_KEYS, STREAM_ONLY_KEYS, OTHER_STORAGE_KEYS];
  return isSupportedKey(key) || lists.some((keys) => keys.includes(key));
}

/** Whether the key has an effect on any queue or exchange. */
export function isSupportedKey(key: string, isOperator = false): boolean {
  return isOperator ? OPERATOR_KEYS.includes(key) : key === ALTERNATE_KEY || QUEUE_KEYS.includes(key);
}

/** Checks the values of the supported keys, so that no queue ever gets an invalid one. @throws PRECONDITION_FAILED */
export function checkDefinition(name: string, definition: FieldTable): void {
  const read = new Arguments(definition, `policy '${name}'`);
  for (const key of [ALTERNATE_KEY, 'dead-letter-routing-key']) read.text(key);
  read.integer('consumer-timeout', 1);
  try {
    for (const type of ['quorum', 'stream'] as const) {
      const table = new Map(argumentsFrom(definition, type, NO_FIELDS));
      table.set('x-queue-type', { type: 'S', value: Buffer.from(type) });
      rulesOf({ name: '', durable: true, exclusive: false, autoDelete: false, arguments: table });
    }
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error;
    const why = error.message.replace(/^invalid arg 'x-(.*?)' for queue ''/, (_, key) => `invalid value of '${key}'`);
    throw new AmqpError('PRECONDITION_FAILED', why);
  }
}

/** The part of a definition that has an effect on a queue or exchange with these arguments, as arguments. */
export function argumentsFrom(definition: FieldTable, type: TargetType, declared: FieldTable): FieldTable {
  const hasDeadLetterExchange = definition.has('dead-letter-exchange') || declared.has('x-dead-letter-exchange');
  const applies = (key: string): boolean =>
    type === 'exchange'
      ? key === ALTERNATE_KEY
      : QUEUE_KEYS.includes(key) &&
        supportsArgument(type, `x-${key}`) &&
        (key !== 'dead-letter-routing-key' || hasDeadLetterExchange);
  return new Map([...definition].filter(([key]) => applies(key)).map(([key, field]) => [argumentOf(key), field]));
}

export function argumentOf(key: string): string {
  return key === ALTERNATE_KEY ? key : `x-${key}`;
}

/** The inverse of {@link argumentsFrom}. */
export function definitionFrom(table: FieldTable): FieldTable {
  return new Map([...table].map(([name, field]) => [name.replace(/^x-/, ''), field]));
}

export function effectiveArguments(type: TargetType, declared: FieldTable, ofPolicies: FieldTable): FieldTable {
  const merged = mergeArguments(declared, ofPolicies);
  const overriding = [...ofPolicies].filter(([name]) => OVERRIDDEN_ARGUMENTS[type]?.includes(name));
  return overriding.length === 0 ? merged : new Map([...merged, ...overriding]);
}

/**
 * Merges two sets of arguments as RabbitMQ does. If both set a limit, the lower one wins; for other arguments `first`
 * wins.
 */
export function mergeArguments(first: FieldTable, second: FieldTable): FieldTable {
  if (second.size === 0) return first;
  const merged = new Map([...second, ...first]);
  for (const name of LIMIT_KEYS.map(argumentOf)) {
    const field = second.get(name);
    if (field !== undefined && limitOf(field) < limitOf(first.get(name))) merged.set(name, field);
  }
  return merged;
}

/** A negative delivery limit means that there is none. */
function limitOf(field: FieldValue | undefined): number {
  const limit = integerOf(field) ?? ageOf(textOf(field)) ?? NEVER;
  return limit < 0 ? NEVER : limit;
}
