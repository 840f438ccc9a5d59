/**
 * The access rules to which a RabbitMQ permission was translated. Access rules support only names and prefixes.
 * Such a rule matches no name that the pattern does not match, and none in another vhost.
 */
import { DERIVED_PREFIX } from '@robustmq/broker-common/internal/topics';
import type { AccessRule, RuleOperation } from '@robustmq/core';
import { matchesEverything, type Patterns, RIGHTS, type Right } from '../management/rights.ts';
import type { QueueStore } from '../model/stored-queue.ts';
import { DEFAULT_HOST } from '../topology/catalog.ts';

const OPERATIONS: Readonly<Record<Right, readonly RuleOperation[]>> = {
  configure: ['create', 'delete'],
  write: ['write'],
  read: ['read'],
};

const MAX_ALTERNATIVES = 50;

const MATCHES_NOTHING = /^(\^\$)?$/;
/**
 * Matches `^name$`, `^prefix` and `^prefix.*`. An unescaped dot is treated as a literal dot, which is what people
 * usually mean.
 */
const NAME_OR_PREFIX_PATTERN = /^\^((?:[^\\^$*+?()[\]{}|]|\\[^\w*])+?)(\$|\.\*\$?|)$/;

type Topics = Pick<QueueStore, 'topicOf'>;

export interface Permission {
  readonly user: string;
  readonly vhost: string;
  readonly right: Right;
  readonly pattern: string;
}

/** Empty if the permission cannot be expressed as rules. */
export function rulesFor({ user, vhost, right, pattern }: Permission, store: Topics): AccessRule[] {
  return namesGrantedBy(pattern, vhost, store).flatMap((name) =>
    OPERATIONS[right].map((operation) => ({ effect: 'allow', user, host: '*', operation, resource: 'topic', name })),
  );
}

/** The prefix of the topics of a vhost, except for those with a plain name in `/`. */
export function hostPrefixOf(store: Topics, vhost: string): string {
  return store.topicOf(vhost, DERIVED_PREFIX).slice(0, -DERIVED_PREFIX.length);
}

/** Whether a rule allows more in the vhost than the patterns do, or denies the whole vhost a right that they give. */
export function contradicts(rule: AccessRule, vhost: string, patterns: Patterns | undefined, store: Topics): boolean {
  const { effect, operation, resource, name } = rule;
  if (resource !== 'topic' || !reachesHost(name, vhost, store)) return false;
  return RIGHTS.some((right) => {
    if (operation !== 'all' && !OPERATIONS[right].includes(operation)) return false;
    const pattern = patterns?.[right] ?? '';
    const granted = namesGrantedBy(pattern, vhost, store);
    if (effect === 'deny') return !MATCHES_NOTHING.test(pattern) && name === `${hostPrefixOf(store, vhost)}*`;
    const covers = (each: string): boolean =>
      each === name || (each.endsWith('*') && !each.includes('*!') && name.startsWith(each.slice(0, -1)));
    return !matchesEverything(pattern) && !granted.some(covers);
  });
}

/** Empty if the pattern cannot be expressed as rules. */
function namesGrantedBy(pattern: string, vhost: string, store: Topics): string[] {
  const names = namesIn(pattern);
  if (names.some(({ text, isWhole }) => !isWhole && !isTopicPrefix(text))) return [];
  return names.flatMap(({ text, isWhole }) =>
    isWhole ? store.topicOf(vhost, text) : topicPrefixes(store, vhost, text),
  );
}

/** Whether the names that start with `text` map to topics with a common prefix. */
function isTopicPrefix(text: string): boolean {
  return /^[\w.-]{0,138}$/.test(text) && !text.includes('--');
}

function reachesHost(ruleName: string, vhost: string, store: Topics): boolean {
  const hostPrefix = hostPrefixOf(store, vhost);
  const [text = ''] = ruleName.split('*');
  if (text.startsWith(hostPrefix) || (vhost === DEFAULT_HOST && !text.startsWith(DERIVED_PREFIX))) return true;
  return text !== ruleName && hostPrefix.startsWith(text) && !ruleName.endsWith(`!${DERIVED_PREFIX}*`);
}

/** Empty unless the whole pattern consists of names and prefixes. */
function namesIn(pattern: string): { readonly text: string; readonly isWhole: boolean }[] {
  if (MATCHES_NOTHING.test(pattern)) return [];
  if (matchesEverything(pattern)) return [{ text: '', isWhole: false }];
  const [, inner, end = ''] = /^\^\((?:\?:)?([^()]*)\)(\$|\.\*\$?|)$/.exec(pattern) ?? [];
  const choices = inner === undefined ? pattern.split('|') : inner.split('|').map((each) => `^${each}${end}`);
  const names = choices.flatMap((choice) => {
    const [, text, tail] = NAME_OR_PREFIX_PATTERN.exec(choice) ?? [];
    return text === undefined ? [] : { text: text.replaceAll(/\\(.)/g, '$1'), isWhole: tail === '$' };
  });
  return names.length === choices.length && names.length <= MAX_ALTERNATIVES ? names : [];
}

/** The rule names that match the topics of the queues and exchanges whose names start with `text`. */
function topicPrefixes(store: Topics, vhost: string, text: string): string[] {
  const hostPrefix = hostPrefixOf(store, vhost);
  // in a derived topic name, `_` also stands for any character that a topic cannot have; such a name contains `--`
  const derived = `${hostPrefix}${text}*${text.includes('_') ? '!*--*' : ''}`;
  if (vhost !== DEFAULT_HOST || text.startsWith(DERIVED_PREFIX)) return [derived];
  // a short prefix in `/` would also match the topics of other vhosts
  return [DERIVED_PREFIX.startsWith(text) ? `${text}*!${DERIVED_PREFIX}*` : `${text}*`, derived];
}
