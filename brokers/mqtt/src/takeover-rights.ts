import { Access } from '@robustmq/broker-common/internal/access';
import type { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import type { BrokerContext, Principal } from '@robustmq/core';
import { type Holder, userOf } from './session/holder.ts';
import { sharedParts } from './session/shared-filter.ts';

type Operation = 'read' | 'write';
type Allows = (principal: Principal, operation: Operation, name: string, affectsOthers?: boolean) => boolean;
type Context = Pick<BrokerContext, 'accessControl' | 'storage'>;

const OPERATIONS: readonly Operation[] = ['read', 'write'];
/** Stands for the levels that no rule names. */
const ANY_LEVEL = '~any~';

/**
 * Decides whether a user may take a client id from another. A wildcard subscription receives only what its user may
 * read, so the two users' rights are compared on sample names: one for each of their rules and each mapping.
 */
export class TakeoverRights {
  readonly #ctx: Context;
  readonly #access: Access | undefined;
  readonly #mapping: TopicMapping;
  readonly #allows: Allows;

  constructor(ctx: Context, mapping: TopicMapping, allows: Allows) {
    this.#ctx = ctx;
    this.#access = Access.of(ctx.accessControl);
    this.#mapping = mapping;
    this.#allows = allows;
  }

  mayReplace(newcomer: Principal, { principal: owner, filters, willTopic, isConnected = true }: Holder): boolean {
    // no session can reserve the client id that is a user's name
    if (userOf(newcomer) === newcomer.clientId && this.#hasRights(newcomer)) return true;
    // the newcomer would take or discard the session's messages
    const allows: Allows = (user, operation, name) => this.#allows(user, operation, name, user === newcomer);
    const patterns = this.#patternsOf(owner === undefined ? [newcomer] : [newcomer, owner]);
    const samples = (filter: string): string[] => patterns.flatMap((pattern) => commonName(filter, pattern) ?? []);
    const names = samples('#');
    const shareRight = (...users: Principal[]): boolean =>
      names.some((name) => OPERATIONS.some((operation) => users.every((user) => allows(user, operation, name))));
    const reads = filters.map((written) => sharedParts(written).filter ?? written);
    const isIdle = !isConnected && filters.length === 0 && willTopic === undefined;
    if (!isIdle && this.#access?.roleOf(newcomer) === 'read' && !shareRight(newcomer)) return false;
    if (owner === undefined) {
      // its client may have got a login with fewer rights, so a part of its subscriptions is enough
      if (reads.some((filter) => [filter, ...samples(filter)].some((name) => allows(newcomer, 'read', name))))
        return true;
      return reads.every((filter) => filter === '#') && this.#hasRights(newcomer);
    }
    if (isIdle) return this.#hasRights(newcomer) || shareRight(newcomer);
    // a pattern has no sample names, so the newcomer needs the same one, or all that the session may use
    const covers = (operation: Operation, filter: string): boolean => {
      const pattern = this.#keyPatternOf(owner, operation);
      const theirs = this.#keyPatternOf(newcomer, operation);
      const sample = commonName(filter, '#') ?? filter;
      if (pattern === undefined || allows(owner, operation, sample)) return true;
      return pattern === theirs || allows(newcomer, operation, sample);
    };
    if (!reads.every((filter) => covers('read', filter))) return false;
    if (isConnected && !covers('write', '#')) return false;
    const lacks = (operation: Operation, name: string): boolean =>
      allows(owner, operation, name) && !allows(newcomer, operation, name);
    if (willTopic !== undefined && lacks('write', willTopic)) return false;
    for (const filter of reads)
      if (!allows(newcomer, 'read', filter) && [filter, ...samples(filter)].some((name) => lacks('read', name)))
        return false;
    if (shareRight(owner)) return shareRight(owner, newcomer);
    return this.#hasRights(newcomer) || (shareRight(newcomer) && !this.#hasRights(owner));
  }

  #keyPatternOf({ name, clientId }: Principal, operation: Operation): string | undefined {
    const permissions = this.#access?.store.amqp;
    const exchange = permissions?.mqttExchange;
    return exchange && permissions?.get(name)?.keyPattern(operation, exchange, clientId)?.[1];
  }

  #hasRights(principal: Principal): boolean {
    const { catchAll, rules } = this.#mapping;
    return this.#access?.hasMqttRights(principal, [catchAll, ...rules.map(({ topic }) => topic)]) ?? true;
  }

  /** The filters at whose edges the rights of these users can change. */
  #patternsOf(users: readonly Principal[]): string[] {
    const patterns = new Set(['#', ...this.#mapping.rules.map(({ match }) => match)]);
    for (const user of users)
      for (const { resource, name } of this.#access?.dataRulesOf(user) ?? [])
        if (resource === 'topic' && name.includes('*')) {
          const prefix = name.slice(0, name.indexOf('*'));
          for (const topic of this.#ctx.storage.topics())
            if (!topic.internal && topic.name.startsWith(prefix)) patterns.add(topic.name);
        } else patterns.add(name.replaceAll(/%[uc]/g, (which) => (which === '%u' ? user.name : (user.clientId ?? ''))));
    return [...patterns];
  }
}

/** A name that both filters match, if there is one. */
function commonName(first: string, second: string): string | undefined {
  const filters = [first.split('/'), second.split('/')];
  const name: string[] = [];
  for (let at = 0; ; at++) {
    const levels = filters.filter((each) => at < each.length - 1 || each.at(-1) !== '#').map((each) => each[at]);
    if (levels.length === 0) return [...name, ANY_LEVEL, ANY_LEVEL].join('/');
    if (levels.includes(undefined)) return levels.every((level) => level === undefined) ? name.join('/') : undefined;
    const [literal = ANY_LEVEL, other = literal] = levels.filter((level) => level !== '+');
    if (literal !== other) return undefined;
    name.push(literal);
  }
}
