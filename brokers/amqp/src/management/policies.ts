/**
 * The node does not support policies. Policies in a definitions file are applied once, to the queues and exchanges in
 * that file.
 */
import type { FieldTable } from '../model/message.ts';
import { comparableTable } from '../topology/fields.ts';
import { badRequest } from './call.ts';
import { type Json, parseObject, parseTable, tableToJson } from './json.ts';
import { matches } from './patterns.ts';

/** Policy keys that have an equivalent queue argument, which is the key prefixed with `x-`. */
const QUEUE_KEYS = [
  'message-ttl',
  'expires',
  'max-length',
  'max-length-bytes',
  'overflow',
  'delivery-limit',
  'dead-letter-exchange',
  'dead-letter-routing-key',
  'max-age',
  'queue-mode',
  'consumer-timeout',
];
const ALTERNATE_EXCHANGE_KEY = 'alternate-exchange';
/** Timeout for matching one pattern against all names. */
const MATCH_TIMEOUT_MS = 1000;

export interface PolicyTarget {
  readonly vhost: string;
  readonly name: string;
  /** `exchange`, or the type of a queue. */
  readonly type: string;
}

const APPLY_TO_FILTERS: ReadonlyMap<unknown, (type: string) => boolean> = new Map<unknown, (type: string) => boolean>([
  ['all', () => true],
  ['exchanges', (type) => type === 'exchange'],
  ['queues', (type) => type !== 'exchange'],
  ['classic_queues', (type) => type === 'classic'],
  ['quorum_queues', (type) => type === 'quorum'],
  ['streams', (type) => type === 'stream'],
]);

/**
 * Applies the policy's arguments to each matching queue or exchange that has no policy yet, so call it in descending
 * order of priority.
 * @returns the policy's unsupported keys
 */
export function applyPolicy(
  policy: Json,
  targets: readonly PolicyTarget[],
  applied: Map<PolicyTarget, FieldTable>,
): string[] {
  const applies = APPLY_TO_FILTERS.get(policy['apply-to'] ?? 'all');
  if (applies === undefined) throw badRequest('its apply-to value is unknown');
  const definition = parseTable(parseObject(policy['definition'], 'definition'));
  const ofExchanges = new Map([...definition].filter(([key]) => key === ALTERNATE_EXCHANGE_KEY));
  const ofQueues = new Map(
    [...definition].filter(([key]) => QUEUE_KEYS.includes(key)).map(([key, field]) => [`x-${key}`, field]),
  );
  const open = targets.filter((target) => applies(target.type) && !applied.has(target));
  const fits = matches(
    String(policy['pattern']),
    '',
    open.map(({ name }) => name),
    MATCH_TIMEOUT_MS,
  );
  for (const [i, target] of open.entries())
    if (fits[i]) applied.set(target, target.type === 'exchange' ? ofExchanges : ofQueues);
  return [...definition.keys()].filter((key) => key !== ALTERNATE_EXCHANGE_KEY && !QUEUE_KEYS.includes(key));
}

/** Builds policies that, when imported, give the same arguments to the same names. */
export function exportPolicies(
  vhost: string,
  kind: 'queues' | 'exchanges',
  all: Iterable<{ readonly name: string; readonly policy: FieldTable }>,
): Json[] {
  const groups = new Map<string, { readonly policy: FieldTable; readonly names: string[] }>();
  for (const { name, policy } of all) {
    if (policy.size === 0) continue;
    const group = groups.get(comparableTable(policy)) ?? { policy, names: [] };
    groups.set(comparableTable(policy), group);
    group.names.push(name.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&'));
  }
  return [...groups.values()].map(({ policy, names }, i) => ({
    vhost,
    name: `${kind}-${i + 1}`,
    pattern: `^(${names.join('|')})$`,
    'apply-to': kind,
    priority: 0,
    definition: tableToJson(new Map([...policy].map(([name, field]) => [name.replace(/^x-/, ''), field]))),
  }));
}
