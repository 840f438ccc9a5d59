/**
 * Lets a dead-letter route or a delayed AMQP message outlive its author. It keeps the rights that the author had, and
 * never gains any. Deny rules still stop it, including those that were deleted with the author.
 */
import type { Operation, Principal, Resource, Role } from '@robustmq/core';
import type { AccessStore } from '../access-store.ts';
import { allowsTopicName, type RuleBook, type Verdict } from '../rules.ts';
import type { AmqpAuthor, AmqpResource, AmqpTarget, Grant } from './resource.ts';

const MAX_TOPICS_LENGTH = 8192;

export class Grants {
  readonly #store: AccessStore;
  readonly #roleOf: (principal: Principal) => Role;

  constructor(store: AccessStore, roleOf: (principal: Principal) => Role) {
    this.#store = store;
    this.#roleOf = roleOf;
  }

  /** What to store with an authorized dead-letter route or delayed message that uses the exchange. */
  issue(use: 'route' | 'message', author: Principal, exchange: AmqpTarget): Grant {
    return grantOf(this.#store, author, exchange, use === 'route' ? this.#roleOf(author) : undefined);
  }

  isAuthorGone(author: AmqpAuthor): boolean {
    return isAuthorGone(this.#store, author);
  }

  /** Whether the author was revoked, or has deny rules for topics. */
  isRestricted(author: AmqpAuthor): boolean {
    const rules = ruleBooksOf(this.#store, author).flatMap((book) => [
      ...book.rulesFor(author, 'read', 'topic'),
      ...book.rulesFor(author, 'write', 'topic'),
    ]);
    return isRevoked(this.#store, author) || rules.some(({ effect }) => effect === 'deny');
  }
}

/** Undefined if the author's current rights decide. `role` is the current one of that name. */
export function decideByGrant(
  store: AccessStore,
  author: AmqpAuthor,
  role: Role,
  operation: Operation,
  resource: Resource,
): Verdict | undefined {
  const { grant } = author;
  if (grant === undefined || (operation !== 'write' && operation !== 'read')) return undefined;
  if (resource.type !== 'topic' && resource.type !== 'mqtt-topic') return undefined;
  const { amqp = author.amqp, isForeign }: Pick<Resource, 'type'> & Partial<Omit<AmqpResource, 'type'>> = resource;
  const isGone = isAuthorGone(store, author);
  if (isRevoked(store, author)) return { allowed: false };
  const isOutside = isForeign?.() === true || (resource.type === 'mqtt-topic' && resource.isMqttOnly?.() !== true);
  const byPermission = grant.byPermission === true && !isOutside;
  // without a generation, the author's rights are unknown, and may not have reached other protocols
  if (!byPermission && (!isGone || (isOutside && grant.generation === undefined))) return undefined;
  const names: Resource[] = grant.byPermission && amqp ? [resource, { type: 'topic', name: amqp.topic }] : [resource];
  for (const rules of ruleBooksOf(store, author))
    for (const each of names) {
      const verdict = rules.decide(author, isGone ? 'none' : role, operation, each);
      if (verdict.rule?.effect === 'deny') return verdict;
    }
  // a route reads only its own queue, which was authorized at the declaration
  if (byPermission || operation === 'read') return { allowed: true };
  return { allowed: grant.topics?.some((pattern) => allowsTopicName(pattern, resource.name)) ?? true };
}

function isRevoked(store: AccessStore, author: AmqpAuthor): boolean {
  return isAuthorGone(store, author) && store.isRevoked(author.name, author.grant?.generation ?? 0);
}

/** The current rules, and those that were deleted with the author. */
function ruleBooksOf(store: AccessStore, author: AmqpAuthor): RuleBook[] {
  const former = isAuthorGone(store, author) && store.formerRulesOf(author.name, author.grant?.generation ?? 0);
  return former ? [store.ruleBook, former] : [store.ruleBook];
}

/** Whether the author was deleted, even if a new user has the name. */
function isAuthorGone(store: AccessStore, author: AmqpAuthor): boolean {
  const current = store.generationOf(author.name);
  return store.isDeletedPrincipal(author) || (author.grant?.generation ?? current) < current;
}

/** With `role`, the grant is for a route, whose queues are not known yet. Otherwise it is for a checked message. */
function grantOf(store: AccessStore, author: Principal, exchange: AmqpTarget, role?: Role): Grant {
  const user = store.amqp.get(author.name);
  const pattern = user?.in(exchange.vhost)?.write;
  const grant = {
    generation: store.generationOf(author.name),
    byPermission: pattern !== undefined && user?.matches(pattern, exchange.name) === true,
  };
  if (role === undefined || role === 'write' || role === 'admin') return grant;
  const topics: string[] = [];
  let length = 0;
  for (const { effect, name } of store.ruleBook.rulesFor(author, 'write', 'topic')) {
    if (effect !== 'allow') continue;
    length += name.length;
    if (length <= MAX_TOPICS_LENGTH) topics.push(name);
  }
  return { ...grant, topics };
}
