import type { AccessRule, Operation, Principal, Resource, Role, RuleOperation } from '@robustmq/core';
import { ALL_INTERNAL_TOPICS, isHeldTopic } from '@robustmq/core/internal/broker';
import { queueOfSeparateTopic } from '@robustmq/core/internal/settings';
import { filterCovers, filtersMeet, hasWildcard, mayNameTopic } from '../topics/mqtt-names.ts';
import { MAX_SEPARATE_NAME_LENGTH } from '../topics/name-claims.ts';
import { roleAllows } from './roles.ts';
import { RuleList } from './rule-list.ts';

export type Rule = AccessRule;

/** Expands a rule with a list of operations, as in settings and requests, into one rule per operation. */
export function rulesOf({
  operations,
  ...rule
}: Omit<Rule, 'operation'> & { readonly operations: readonly RuleOperation[] }): Rule[] {
  return operations.map((operation) => ({ ...rule, operation }));
}

/**
 * Whether an allow rule for an MQTT name also covers the topic that has this name. It must spell the name out: with a
 * wildcard or a placeholder, it covers only MQTT's own topics.
 */
export function reachesNamedTopic({ name, mqttOnly }: Rule): boolean {
  return mqttOnly !== true && !hasWildcard(name) && !name.includes('%');
}

/** The result of an authorization check. */
export interface Verdict {
  readonly allowed: boolean;
  /** The deciding rule. Absent if the role decided. */
  readonly rule?: Rule;
}

const ALLOWED: Verdict = { allowed: true };

/** Permission for any of these operations implies `describe`. */
const IMPLIES_DESCRIBE: ReadonlySet<Rule['operation']> = new Set(['read', 'write', 'delete', 'alter']);

const INTERNAL: ReadonlySet<string> = new Set(ALL_INTERNAL_TOPICS);

/** Rules indexed by user. Deny rules take precedence, then allow rules, then the role. */
export class RuleBook {
  readonly #byUser = new Map<string, RuleList>();

  constructor(rules: Iterable<Rule>) {
    for (const rule of rules) this.add(rule);
  }

  add(rule: Rule): void {
    const rules = this.#byUser.get(rule.user) ?? new RuleList();
    rules.add(rule);
    this.#byUser.set(rule.user, rules);
  }

  /** Takes the object that was added. Equal rules stay. */
  delete(rule: Rule): void {
    const rules = this.#byUser.get(rule.user);
    rules?.delete(rule);
    if (rules?.size === 0) this.#byUser.delete(rule.user);
  }

  /** The rules about one operation and type of resource that apply to the principal. */
  rulesFor({ name, host }: Principal, operation: Operation, type: Rule['resource']): Rule[] {
    return [name, '*']
      .flatMap((user) => this.#byUser.get(user)?.candidates({ type: 'cluster' }) ?? [])
      .filter(
        ({ rule, matchesHost }) =>
          rule.resource === type && [operation, 'all'].includes(rule.operation) && matchesHost(host),
      )
      .map(({ rule }) => rule);
  }

  decide(principal: Principal, role: Role, operation: Operation, resource: Resource): Verdict {
    if (role === 'admin') return ALLOWED;
    // internal topics hold other topics' payloads, so neither a role nor a wildcard grants read access
    const needsExactRule =
      operation === 'read' && resource.type === 'topic' && (INTERNAL.has(resource.name) || isHeldTopic(resource.name));
    const target = withCachedTopics(resource);
    let allowing: Rule | undefined;
    for (const user of [principal.name, '*'])
      for (const { rule, matchesHost } of this.#byUser.get(user)?.candidates(target) ?? []) {
        if (!matchesHost(principal.host)) continue;
        if (rule.effect === 'deny') {
          if (isDenied(rule, principal, operation, target)) return { allowed: false, rule };
        } else if (needsExactRule && rule.name !== resource.name) continue;
        else if (allowing === undefined && isAllowed(rule, principal, operation, target)) allowing = rule;
      }
    if (allowing !== undefined) return { allowed: true, rule: allowing };
    return { allowed: !needsExactRule && roleAllows(role, operation, resource) };
  }
}

/** Finds the topics of an MQTT name once for a decision, and not for each rule. */
function withCachedTopics(resource: Resource): Resource {
  if (resource.type !== 'mqtt-topic') return resource;
  let topics: readonly string[] | undefined;
  return { ...resource, topics: () => (topics ??= resource.topics?.() ?? []) };
}

function isDenied(rule: Rule, principal: Principal, operation: Operation, resource: Resource): boolean {
  if (rule.operation !== 'all' && rule.operation !== operation) return false;
  if (resource.type === 'topic') return rule.resource === 'topic' && deniesTopic(rule.name, resource.name);
  if (resource.type !== 'mqtt-topic')
    return rule.resource === resource.type && matchesName(rule.name, nameOf(resource));
  if (rule.resource === 'mqtt-topic') {
    const queue = queueOfSeparateTopic(resource.name);
    return (
      deniesFilter(rule.name, principal, resource.name) ||
      (queue !== undefined && deniesFilter(rule.name, principal, queue))
    );
  }
  // a topic name is also a valid MQTT topic name
  return (
    rule.resource === 'topic' &&
    (filtersMeet(rule.name, resource.name) ||
      (resource.topics?.() ?? []).some((topic) => deniesTopic(rule.name, topic)))
  );
}

/** A rule that denies a queue's name also denies the queue's separate topic. */
export function deniesTopic(denied: string, topic: string): boolean {
  const queue = queueOfSeparateTopic(topic);
  return matchesName(denied, topic) || (queue !== undefined && deniesQueue(denied, queue));
}

/** A shortened name is denied if the part that was kept matches. */
function deniesQueue(denied: string, queue: string): boolean {
  if (Math.min(denied.length, queue.length) <= MAX_SEPARATE_NAME_LENGTH) return matchesName(denied, queue);
  return denied.startsWith(queue.slice(0, MAX_SEPARATE_NAME_LENGTH));
}

function deniesFilter(denied: string, principal: Principal, filter: string): boolean {
  if (filtersMeet(expandFilter(denied, principal, '+'), filter)) return true;
  // a value with a `/` spans several levels, which `+` does not match
  const { name, clientId = '' } = principal;
  if (!denied.includes('%') || !(name.includes('/') || clientId.includes('/'))) return false;
  const literal = denied.replaceAll(/%[uc]/g, (which) => (which === '%u' ? name : clientId));
  return filtersMeet(literal, filter);
}

function isAllowed(rule: Rule, principal: Principal, operation: Operation, resource: Resource): boolean {
  const coversOperation =
    rule.operation === 'all' ||
    rule.operation === operation ||
    (operation === 'describe' && IMPLIES_DESCRIBE.has(rule.operation)) ||
    (operation === 'describe-configs' && rule.operation === 'alter-configs') ||
    // the operator configured the topic that an MQTT name maps to, so write permission on the name lets the first
    // message create that topic
    (operation === 'create' && rule.resource === 'mqtt-topic' && rule.operation === 'write') ||
    (operation === 'write' && resource.type === 'cluster' && rule.operation === 'idempotent-write');
  if (!coversOperation) return false;
  if (resource.type === 'cluster')
    // write permission on any topic implies idempotent writes
    return rule.resource === 'cluster' || (operation === 'write' && rule.resource === 'topic');
  // create permission on the cluster covers every topic
  if (rule.resource === 'cluster')
    return operation === 'create' && (resource.type === 'topic' || resource.type === 'mqtt-topic');
  if (resource.type !== 'mqtt-topic') return rule.resource === resource.type && allowsName(rule, resource.name);
  if (rule.resource === 'mqtt-topic') {
    const filter = expandFilter(rule.name, principal, undefined);
    if (filter === undefined || !filterCovers(filter, resource.name)) return false;
    return reachesNamedTopic(rule) || (resource.isMqttOnly?.() ?? !mayNameTopic(resource.name));
  }
  const topics = rule.resource === 'topic' ? (resource.topics?.() ?? []) : [];
  return topics.length > 0 && topics.every((topic) => allowsName(rule, topic));
}

function allowsName(rule: Rule, name: string): boolean {
  return rule.resource === 'topic' ? allowsTopicName(rule.name, name) : matchesName(rule.name, name);
}

/** `pattern` is the name of an allow rule for topics. */
export function allowsTopicName(pattern: string, name: string): boolean {
  // a pattern such as `a*` must not reach a queue through the prefix of its separate topic
  const queue = queueOfSeparateTopic(name);
  if (queue !== undefined && queueOfSeparateTopic(pattern) === undefined && !matchesUnlessExcluded(pattern, queue))
    return false;
  return matchesUnlessExcluded(pattern, name);
}

function matchesUnlessExcluded(pattern: string, name: string): boolean {
  const at = pattern.indexOf('*!');
  if (at < 0) return matchesName(pattern, name);
  const excluded = pattern.slice(at + 2, -1);
  if (!name.startsWith(pattern.slice(0, at))) return false;
  return excluded.startsWith('*')
    ? !name.includes(excluded.slice(1), at + 2 - excluded.length)
    : !name.startsWith(excluded);
}

function nameOf(resource: Resource): string {
  return resource.type === 'cluster' ? '' : resource.name;
}

function matchesName(pattern: string, name: string): boolean {
  const last = pattern.length - 1;
  if (pattern[last] !== '*') return pattern === name;
  // compared in place, because this runs for each rule and each message
  for (let at = 0; at < last; at++) if (pattern.charCodeAt(at) !== name.charCodeAt(at)) return false;
  return true;
}

/**
 * Expands `%u` and `%c`. A value that is empty or contains a wildcard or `/` could widen the filter beyond what its
 * author meant, so `fallback` is used for it.
 */
function expandFilter<Fallback extends string | undefined>(
  filter: string,
  { name, clientId }: Principal,
  fallback: Fallback,
): string | Fallback {
  if (!filter.includes('%')) return filter;
  let isPlain = true;
  const expanded = filter.replaceAll(/%[uc]/g, (which) => {
    const value = which === '%u' ? name : clientId;
    if (value !== undefined && value !== '' && !/[+#/]/.test(value)) return value;
    isPlain = false;
    return fallback ?? '';
  });
  return isPlain || fallback !== undefined ? expanded : fallback;
}
