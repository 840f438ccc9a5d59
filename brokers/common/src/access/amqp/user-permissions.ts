import { lruCache } from '@robustmq/core/internal/runtime';
import { compileNamePattern, escapePattern, type NamePattern } from '../name-pattern.ts';
import type { AmqpTarget } from './resource.ts';

export type AmqpRight = 'configure' | 'write' | 'read';

export interface HostPermission extends Readonly<Record<AmqpRight, string>> {
  readonly vhost: string;
}

export interface TopicPermission {
  readonly vhost: string;
  readonly exchange: string;
  readonly write: string;
  readonly read: string;
}

/** The name need not be a stored user: it may log in with a certificate or a token. */
export interface PermissionsRow {
  readonly user: string;
  readonly permissions: readonly HostPermission[];
  readonly topicPermissions: readonly TopicPermission[];
}

const LIMITS = { maxLength: 4000, maxCost: 2500 };
const MAX_COMPILED_PATTERNS = 1000;

/** One user's RabbitMQ permissions. Patterns are compiled at their first use. */
export class UserPermissions {
  readonly row: PermissionsRow;
  readonly #byHost: ReadonlyMap<string, HostPermission>;
  readonly #compiled = lruCache<string, NamePattern['test']>(MAX_COMPILED_PATTERNS);

  constructor(row: PermissionsRow) {
    this.row = row;
    this.#byHost = new Map(row.permissions.map((each) => [each.vhost, each]));
  }

  in(vhost: string): HostPermission | undefined {
    return this.#byHost.get(vhost);
  }

  /** The topic permission's pattern for this exchange, as written and with its variables replaced. */
  keyPattern(
    right: 'write' | 'read',
    { vhost, name }: AmqpTarget,
    clientId?: string,
  ): readonly [string, string] | undefined {
    const { user, topicPermissions } = this.row;
    const pattern = topicPermissions.find((each) => each.vhost === vhost && each.exchange === name)?.[right];
    if (pattern === undefined) return undefined;
    const values: Record<string, string | undefined> = { username: user, vhost, client_id: clientId };
    const expand = (variable: string, key: string): string => escapePattern(values[key] ?? variable);
    return [pattern, pattern.replaceAll(/\{(username|vhost|client_id)\}/g, expand)];
  }

  /** The pattern of the topic permission that forbids the target's routing key, if there is one. */
  refusingKey(right: 'write' | 'read', target: AmqpTarget): string | undefined {
    const { routing } = target;
    const found = routing && this.keyPattern(right, target, routing.clientId);
    if (routing === undefined || found === undefined) return undefined;
    const [pattern, expanded] = found;
    if (this.matches(expanded, routing.key)) return undefined;
    // the dots of an MQTT name become slashes here, but stay dots in RabbitMQ, for which the pattern may be written
    const hasDots = routing.clientId !== undefined && routing.key.includes('/');
    return hasDots && this.matches(expanded, routing.key.replaceAll('/', '.')) ? undefined : pattern;
  }

  matches(pattern: string, name: string): boolean {
    if (pattern === '.*') return true;
    let test = this.#compiled.get(pattern);
    if (test === undefined) {
      test = matcherOf(pattern);
      this.#compiled.set(pattern, test);
    }
    return test(name);
  }
}

/** As in RabbitMQ, the empty pattern stands for `^$`. @throws SyntaxError */
export function compilePermission(pattern: string): NamePattern {
  return compileNamePattern(pattern || '^$', LIMITS);
}

/** Remembers the last result, because a publisher's exchange is checked for each message and each of its queues. */
function matcherOf(pattern: string): NamePattern['test'] {
  try {
    const { test } = compilePermission(pattern);
    let last: { readonly name: string; readonly isMatch: boolean } | undefined;
    return (name) => {
      if (last?.name !== name) last = { name, isMatch: test(name) };
      return last.isMatch;
    };
  } catch {
    // stored patterns are valid, but a long client id can take one past the limits
    return () => false;
  }
}
