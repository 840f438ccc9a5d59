/**
 * Converts RabbitMQ permissions to access rules. Permissions are regular expressions, while access rules support only
 * names and prefixes. A generated rule never allows more in a vhost than the permission did.
 */
import type { AccessRule, RuleOperation } from '@robustmq/core';
import type { QueueStore } from '../model/stored-queue.ts';
import { DEFAULT_HOST } from '../topology/catalog.ts';
import { badRequest } from './call.ts';

export const RIGHTS = ['configure', 'write', 'read'] as const;
export type Right = (typeof RIGHTS)[number];

const OPERATIONS: Readonly<Record<Right, readonly RuleOperation[]>> = {
  configure: ['create', 'delete'],
  write: ['write'],
  read: ['read'],
};

export interface Permission {
  readonly user: string;
  readonly vhost: string;
  readonly right: Right;
  /** The user's pattern for this right in each existing vhost; empty where the user has none. */
  readonly patterns: ReadonlyMap<string, string>;
}

/**
 * Returns the access rules for a permission, deny rules first.
 * @throws PRECONDITION_FAILED if the permission cannot be expressed as rules
 */
export function rulesFor(
  { user, vhost, right, patterns }: Permission,
  store: Pick<QueueStore, 'topicOf'>,
): AccessRule[] {
  const rules = (effect: AccessRule['effect'], name: string): AccessRule[] =>
    OPERATIONS[right].map((operation) => ({ effect, user, host: '*', operation, resource: 'topic', name }));
  const topicPrefix = (host: string, text: string): string => {
    const topic = store.topicOf(host, `${text}x`);
    if (store.topicOf(host, `${text}yz`) === `${topic.slice(0, -1)}yz`) return topic.slice(0, -1);
    throw badRequest(`names that begin with '${text}' do not map to topics with a common prefix`);
  };
  const names = namesIn(patterns.get(vhost) ?? '');
  const allowed = names.map(({ text, isWhole }) =>
    isWhole ? store.topicOf(vhost, text) : `${topicPrefix(vhost, text)}*`,
  );
  const denied: string[] = [];
  // a broad rule for the default vhost `/` would also match the topics of other vhosts
  for (const [other, pattern] of vhost === DEFAULT_HOST ? patterns : []) {
    if (other === vhost) continue;
    const otherPrefix = topicPrefix(other, '');
    const reaches = (name: string): boolean =>
      name.startsWith(otherPrefix) || (name.endsWith('*') && otherPrefix.startsWith(name.slice(0, -1)));
    if (!allowed.some(reaches) || MATCHES_EVERYTHING.test(pattern)) continue;
    if (!MATCHES_NOTHING.test(pattern)) throw badRequest(`as a rule it would allow more in the vhost ${other}, too`);
    denied.push(`${otherPrefix}*`);
  }
  return [...denied.flatMap((name) => rules('deny', name)), ...allowed.flatMap((name) => rules('allow', name))];
}

const MATCHES_NOTHING = /^(\^\$)?$/;
const MATCHES_EVERYTHING = /^\^?\.[*+]\$?$/;
/**
 * Matches `^name$`, `^prefix` and `^prefix.*`. An unescaped dot is treated as a literal dot, which is what people
 * usually mean.
 */
const NAME_OR_PREFIX_PATTERN = /^\^((?:[^\\^$*+?()[\]{}|]|\\[^\w*])+?)(\$|\.\*\$?|)$/;

function namesIn(pattern: string): { readonly text: string; readonly isWhole: boolean }[] {
  if (MATCHES_NOTHING.test(pattern)) return [];
  if (MATCHES_EVERYTHING.test(pattern)) return [{ text: '', isWhole: false }];
  const [, inner, end = ''] = /^\^\(([^()]*)\)(\$|\.\*\$?|)$/.exec(pattern) ?? [];
  const choices = inner === undefined ? pattern.split('|') : inner.split('|').map((each) => `^${each}${end}`);
  return choices.map((choice) => {
    const [, text, tail] = NAME_OR_PREFIX_PATTERN.exec(choice) ?? [];
    if (text === undefined) throw badRequest(`${pattern} cannot be expressed as names and prefixes: add rules by hand`);
    return { text: text.replaceAll(/\\(.)/g, '$1'), isWhole: tail === '$' };
  });
}
