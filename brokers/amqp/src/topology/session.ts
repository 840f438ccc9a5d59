import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import type { Principal } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import { type Message, NO_FIELDS } from '../model/message.ts';
import type {
  Admission,
  Binding,
  ExchangeDeclaration,
  HostSession,
  PublishSink,
  Queue,
  QueueCounts,
  QueueDeclaration,
} from '../model/port.ts';
import { isSubscriptionQueue } from '../model/subscription-name.ts';
import { unappliedExchangeArguments, unappliedQueueArguments } from '../queue/unapplied.ts';
import type { KnownExchange, KnownQueue, ResolvedBinding } from './catalog.ts';
import type { ClientContext } from './client-context.ts';
import {
  deadLetterUserOf,
  hasRestrictedAuthor,
  isOwnerless,
  keepsDeadLetters,
  maySetUpDeadLetters,
  routeAuthorOf,
} from './dead-letter-route.ts';
import {
  changedArguments,
  checkAlternate,
  checkBinding,
  checkHashArguments,
  checkSameExchange,
  checkSameQueue,
  routingOf,
} from './declarations.ts';
import { withDefaultType } from './default-queue-type.ts';
import { DirectReplies } from './direct-replies.ts';
import { bindingKeyOf, digestOf, isInMemory } from './entries.ts';
import { textOf } from './fields.ts';
import { applyPolicies, typeOf } from './policies/applied.ts';
import { refuseProtectedQueue } from './protection.ts';
import { Publishing } from './publishing.ts';
import { defaultExchangeError, describeResource, inUse, notFound, queueLockedError, reservedName } from './refusals.ts';
import { isReplyQueue, REPLY_TO } from './reply-names.ts';
import { deadLetterRights } from './rights.ts';
import { chooseTopic, hasRestoredSeparateTopic, type ImportedQueue } from './topic-choice.ts';
import type { NewQueue } from './topology.ts';

const RESERVED_PREFIX = 'amq.';
/** How many exclusive queues are deleted concurrently when their connection closes. */
const DELETE_CONCURRENCY = 64;
/** The type is explicit, because a virtual host's default may be `stream`. */
const SUBSCRIPTION: Omit<QueueDeclaration, 'name'> = {
  durable: true,
  exclusive: false,
  autoDelete: false,
  arguments: new Map([['x-queue-type', { type: 'S', value: Buffer.from('classic') }]]),
};

/** One connection's operations on the topology, with their permission checks and error texts. */
export class Session implements HostSession {
  /** Undefined unless the session belongs to an AMQP connection. */
  admission: Admission | undefined;
  readonly #client: ClientContext;
  /** The connection's exclusive queues, by id. */
  readonly #exclusiveQueues = new Map<string, KnownQueue>();
  readonly #replies: DirectReplies;
  readonly #publishing: Publishing;
  #isClosed = false;

  constructor(client: ClientContext) {
    this.#client = client;
    this.#replies = new DirectReplies({
      add: (prefix) => this.#addQueue({ ...DirectReplies.DECLARATION, name: this.#uniqueName(prefix) }, true),
      delete: (queue) => this.#deleteQueue(queue),
    });
    this.#publishing = new Publishing(client, this.#replies);
  }

  async declareExchange(given: ExchangeDeclaration): Promise<void> {
    const client = this.#client;
    const declared = { ...given, name: stripLineBreaks(given.name) };
    const { name } = declared;
    const routing = routingOf(declared);
    if (name === '') throw defaultExchangeError();
    let known = client.host.exchanges.get(name);
    if (known !== undefined) client.allowNeeding('configure', 'describe', 'exchange', name);
    else {
      client.allow('create', 'exchange', name);
      if (name.startsWith(RESERVED_PREFIX)) throw reservedName('exchange', name);
      checkAlternate(client.vhost, declared);
      checkHashArguments(routing, declared.arguments);
      const alternate = textOf(declared.arguments.get('alternate-exchange'));
      if (alternate !== undefined) {
        client.allow('read', 'exchange', name);
        client.allow('write', 'exchange', alternate || 'amq.default');
      }
      known = await client.topology.addExchange(client.vhost, declared, routing);
      await client.changed('create', 'exchange', name);
    }
    checkSameExchange(client.vhost, declared, known);
    client.topology.store.unapplied.report('exchange', known, unappliedExchangeArguments(declared));
  }

  async checkExchange(given: string): Promise<void> {
    const name = stripLineBreaks(given);
    if (name === '') throw defaultExchangeError();
    this.#client.allowNeeding('vhost', 'describe', 'exchange', name);
    if ((await this.#findExchange(name)) === undefined) throw notFound('exchange', name, this.#client.vhost);
  }

  async deleteExchange(given: string, { ifUnused }: { readonly ifUnused: boolean }): Promise<void> {
    const name = stripLineBreaks(given);
    const { vhost, topology } = this.#client;
    if (name === '') throw defaultExchangeError();
    if (name.startsWith(RESERVED_PREFIX))
      throw new AmqpError(
        'ACCESS_REFUSED',
        `deletion of system ${describeResource('exchange', name, vhost)} not allowed`,
      );
    this.#client.allow('delete', 'exchange', name);
    const known = await this.#findExchange(name);
    if (known === undefined) return;
    await topology.deleteExchange(known, ifUnused);
    await this.#client.changed('delete', 'exchange', name);
  }

  async declareQueue(given: QueueDeclaration): Promise<QueueCounts & { readonly name: string }> {
    if (given.name === REPLY_TO || isReplyQueue(given.name))
      return { ...(await (await this.queue(given.name, 'describe')).counts()), name: given.name };
    const { name, queue } = await this.ensureQueue(given);
    return { ...(await queue.counts()), name };
  }

  /**
   * Like {@link declareQueue}, but without the counts. `mayBeReserved` allows a name with the reserved prefix, for
   * importing a queue whose name another broker generated.
   */
  async ensureQueue(given: QueueDeclaration, mayBeReserved = false, imported?: ImportedQueue): Promise<KnownQueue> {
    const client = this.#client;
    const isUnique = stripLineBreaks(given.name) === '';
    const typed = withDefaultType(given, client.topology.hostMetadata(client.vhost).defaultQueueType);
    const declared = { ...typed, name: isUnique ? this.#uniqueName('amq.gen-') : stripLineBreaks(given.name) };
    const { name } = declared;
    if (!isUnique && !mayBeReserved && name.startsWith(RESERVED_PREFIX)) throw reservedName('queue', name);
    await this.#publishing.settled;
    let known = client.host.queues.get(name);
    if (known !== undefined) client.allowNeeding('configure', 'describe', 'queue', name);
    else {
      // like an exchange, these queues do not use the topic of their name
      const resource = client.topology.catalog.resourceOf(
        client.vhost,
        isInMemory(declared) || hasRestoredSeparateTopic(client, name) ? 'exchange' : 'queue',
        name,
      );
      client.allow('create', 'queue', name, resource);
      client.topology.store.check(declared);
      const applied = applyPolicies(client.host, { ...declared, kind: 'queue', imported: NO_FIELDS });
      const effective = { ...declared, arguments: applied.effective };
      const choice = isInMemory(declared) ? undefined : await chooseTopic(client, name, imported);
      if (choice && !choice.separateTopic && (await client.topology.store.restrictsTopic(client.vhost, effective)))
        client.allowRestricting(name);
      // a route that comes from a policy uses the permissions of the policy's user
      const rights = deadLetterRights(declared);
      for (const right of rights) client.allow(...right);
      const user = rights.length > 0 && { deadLetterUser: routeAuthorOf(client, declared.arguments) };
      known = await this.#addQueue({ ...declared, ...choice, ...user }, isUnique);
      const exchange = textOf(effective.arguments.get('x-dead-letter-exchange'));
      await client.changed(
        'create',
        'queue',
        name,
        exchange === undefined ? '' : ` with dead letters to '${exchange}'`,
      );
    }
    if (known.identity.exclusive !== declared.exclusive) throw queueLockedError(name, client.vhost);
    this.#checkOwner(known);
    // a new default type must not lock out the clients of existing classic queues
    checkSameQueue(client.vhost, typeOf(known) === 'classic' ? given : declared, {
      ...known.identity,
      arguments: known.arguments,
    });
    const { unapplied } = client.topology.store;
    unapplied.report('queue', known.identity, unappliedQueueArguments(known.identity, known.arguments));
    unapplied.report('redeclaration', known.identity, changedArguments(given.arguments, known.arguments));
    // imports are repeated routinely, and must not lift a restriction
    if (!imported || !hasRestrictedAuthor(client, known.identity)) await this.#takeOverDeadLetters(known);
    this.#publishing.use(known);
    return known;
  }

  async declareSubscription(binding: Binding): Promise<void> {
    const { destination: name, routingKey } = binding;
    const { topology } = this.#client;
    // a refused subscription must neither leave a queue behind nor replace one
    await this.#resolveBinding(binding);
    const source = await this.#findExchange(stripLineBreaks(binding.source));
    if (source === undefined) throw notFound('exchange', binding.source, this.#client.vhost);
    checkBinding(source.routing, routingKey, binding.arguments);
    this.#client.allow('read', 'queue', name);
    const known = await this.#findQueue(name);
    const bound = known === undefined ? [] : [...topology.catalog.bindingsTo(known.id)];
    if (bound.length > 0 && !bound.some((each) => each.source === source.id && each.routingKey === routingKey))
      await this.deleteQueue(name, { ifUnused: true, ifEmpty: false });
    await this.ensureQueue({ ...SUBSCRIPTION, name }, true);
    await this.bind(binding);
  }

  async deleteQueue(given: string, only: { readonly ifUnused: boolean; readonly ifEmpty: boolean }): Promise<number> {
    const name = stripLineBreaks(given);
    const { vhost } = this.#client;
    const known = await this.#findQueue(name);
    if (known === undefined || !this.#exclusiveQueues.has(known.id)) this.#client.allow('delete', 'queue', name);
    if (known === undefined) return 0;
    this.#checkOwner(known);
    refuseProtectedQueue(this.#client.ctx.storage, known, 'deleted');
    const counts = await known.queue.counts({ flush: only.ifEmpty }).catch((error: unknown) => {
      // a queue that cannot be served can still be deleted
      if (only.ifUnused || only.ifEmpty) throw error;
      return { messages: 0, consumers: 0 };
    });
    if (only.ifEmpty && (counts.messages > 0 || 'held' in counts))
      throw new AmqpError('PRECONDITION_FAILED', `${describeResource('queue', name, vhost)} not empty`);
    if (only.ifUnused && counts.consumers > 0) throw inUse('queue', name, vhost);
    await this.#deleteQueue(known);
    await this.#client.changed('delete', 'queue', name, ` with ${counts.messages} messages`);
    return counts.messages;
  }

  async purgeQueue(given: string): Promise<number> {
    const queue = await this.queue(given, 'read');
    const { ctx, topology, vhost } = this.#client;
    const name = stripLineBreaks(given);
    const known = topology.catalog.host(vhost)?.queues.get(name);
    if (known !== undefined) refuseProtectedQueue(ctx.storage, known, 'purged');
    const purged = await queue.purge();
    await this.#client.changed('alter', 'queue', name, ` purged of ${purged} messages`);
    return purged;
  }

  async bind(binding: Binding): Promise<void> {
    for (;;) {
      const resolved = await this.#resolveBinding(binding);
      if (resolved instanceof AmqpError) throw resolved;
      if (resolved.destination.kind === 'queue') this.#checkOwner(resolved.destination);
      checkBinding(resolved.source.routing, resolved.routingKey, resolved.arguments);
      const outcome = await this.#client.topology.bind(resolved);
      if (outcome === 'added') await this.#auditBinding('bound to', resolved);
      if (outcome !== 'gone') return;
    }
  }

  async unbind(binding: Binding): Promise<void> {
    const resolved = await this.#resolveBinding(binding);
    if (resolved instanceof AmqpError) return;
    const { topology } = this.#client;
    const { source, destination } = resolved;
    if (destination.kind === 'queue' && destination.identity.exclusive) {
      const key = bindingKeyOf(source.id, destination.id, resolved.routingKey, resolved.arguments);
      if (topology.catalog.binding(key) === undefined) return;
      this.#checkOwner(destination);
    }
    if (await topology.unbind(resolved)) await this.#auditBinding('unbound from', resolved);
  }

  async queue(given: string, operation: 'describe' | 'read'): Promise<Queue> {
    const name = stripLineBreaks(given);
    if (name === REPLY_TO) return this.#replies;
    // a responder may check whether the requester's reply queue still exists
    const isOpenToAll = operation === 'describe' && isReplyQueue(name);
    const checked = operation === 'read' ? this.#checkRead(name) : undefined;
    if (operation === 'describe' && !isOpenToAll) this.#client.allowNeeding('vhost', 'describe', 'queue', name);
    const known = await this.#findQueue(name);
    if (known === undefined) throw notFound('queue', name, this.#client.vhost);
    // the queue may have been unknown to this node during the check above
    if (operation === 'read' && known !== checked) this.#checkRead(name);
    if (!isOpenToAll) this.#checkOwner(known);
    this.#publishing.use(known);
    return known.queue;
  }

  checkRead(given: string): void {
    const name = stripLineBreaks(given);
    if (name !== REPLY_TO) this.#checkRead(name);
  }

  checkHost(): void {
    this.#client.checkVhostAccess();
  }

  renew(principal: Principal): void {
    this.#client.principal = principal;
  }

  get usesSeveralInstances(): boolean {
    return this.#publishing.usesSeveralInstances;
  }

  publish(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    return this.#publishing.publish(message, sink, token);
  }

  /** Counts the session as a connection. @throws NOT_ALLOWED if that exceeds a limit */
  async admit(): Promise<this> {
    const { topology, host, principal } = this.#client;
    this.admission = await topology.limits.admit(host, principal.name);
    return this;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.admission?.release();
    const pace = new Pace(this.#client.ctx.clock);
    await pace.map([...this.#exclusiveQueues.values()], (queue) => this.#deleteQueue(queue), DELETE_CONCURRENCY);
    await this.#publishing.settled;
  }

  /** @returns the queue that was checked, if this node knows it */
  #checkRead(name: string): KnownQueue | undefined {
    const { topology, vhost } = this.#client;
    const known = topology.catalog.host(vhost)?.queues.get(name);
    const isOwn = known !== undefined && this.#exclusiveQueues.has(known.id);
    if (known === undefined || isOwn || typeOf(known) === 'stream') this.#client.allow('read', 'queue', name);
    else this.#client.allowTaking(name);
    if (known && (isOwn || isSubscriptionQueue(name))) this.#checkSources(known);
    return known;
  }

  async #auditBinding(change: string, { source, destination, routingKey }: ResolvedBinding): Promise<void> {
    const details = ` ${change} exchange '${source.name}' with key '${routingKey}'`;
    await this.#client.changed('alter', destination.kind, destination.name, details);
  }

  async #addQueue(declared: NewQueue, isUnique: boolean): Promise<KnownQueue> {
    const { ctx, topology, vhost } = this.#client;
    const id = ctx.random.uuid();
    const known = await topology.addQueue(vhost, declared, id, isUnique);
    if (known.id !== id || !declared.exclusive) return known;
    if (this.#isClosed) await topology.deleteQueue(known.identity);
    else this.#exclusiveQueues.set(id, known);
    return known;
  }

  #deleteQueue({ id, identity }: KnownQueue): Promise<void> {
    this.#exclusiveQueues.delete(id);
    return this.#client.topology.deleteQueue(identity);
  }

  /**
   * If the user who set up the queue's dead-letter route has lost the permissions for it, the route passes to this
   * user, provided that this user has them.
   */
  async #takeOverDeadLetters({ name, identity }: KnownQueue): Promise<void> {
    const client = this.#client;
    const current = deadLetterUserOf(client.ctx, client.topology, identity);
    if (identity.node !== undefined) return;
    if (current === undefined && (!isOwnerless(identity) || client.principal.name === ANONYMOUS.name)) return;
    const successor = routeAuthorOf(client, identity.arguments);
    if (current !== undefined && keepsDeadLetters(current, successor, identity)) return;
    if (!maySetUpDeadLetters(client, identity) || !client.may('create', 'queue', name)) return;
    await client.topology.setDeadLetterUser(identity, successor);
    const former = current?.user ?? ANONYMOUS.name;
    await client.changed('alter', 'queue', name, `: dead-letter route taken over from '${former}'`);
  }

  /**
   * Checks permissions and looks up both ends of a binding. If either is missing, a NOT_FOUND error is returned instead
   * of thrown, because an unbind ignores it.
   */
  async #resolveBinding(binding: Binding): Promise<ResolvedBinding | AmqpError> {
    const { destinationType: kind, routingKey } = binding;
    const [from, to] = [stripLineBreaks(binding.source), stripLineBreaks(binding.destination)];
    const { vhost } = this.#client;
    if (from === '' || (kind === 'exchange' && to === '')) throw defaultExchangeError();
    this.#client.allow('write', kind, to);
    this.#client.allow('read', 'exchange', from);
    const source = await this.#findExchange(from);
    if (source === undefined) return notFound('exchange', from, vhost);
    this.#client.allowKey('read', source, routingKey);
    const destination = kind === 'queue' ? await this.#findQueue(to) : await this.#findExchange(to);
    if (destination === undefined) return notFound(kind, to, vhost);
    return { source, destination, routingKey, arguments: binding.arguments };
  }

  async #findExchange(name: string): Promise<KnownExchange | undefined> {
    await this.#publishing.settled;
    return await this.#client.topology.find(() => this.#client.host.exchanges.get(name));
  }

  async #findQueue(name: string): Promise<KnownQueue | undefined> {
    await this.#publishing.settled;
    return await this.#client.topology.find(() => this.#client.host.queues.get(name));
  }

  #checkOwner(known: KnownQueue): void {
    const { id, name, identity } = known;
    if (identity.exclusive && !this.#exclusiveQueues.has(id)) throw queueLockedError(name, identity.vhost);
    // a durable subscription belongs to the users who could have made it, so that it outlives a credential
    if (isSubscriptionQueue(name)) this.#checkSources(known);
  }

  /** For a queue that is the user's subscription to the exchanges that it is bound to. */
  #checkSources({ id, name }: KnownQueue): void {
    const { catalog } = this.#client.topology;
    const checked = new Set<string>();
    for (const { source, routingKey } of catalog.bindingsTo(id)) {
      const exchange = catalog.byId(source);
      if (exchange?.kind !== 'exchange') continue;
      if (!checked.has(source)) this.#client.allow('read', 'exchange', exchange.name, exchange.resource);
      checked.add(source);
      if (isSubscriptionQueue(name)) this.#client.allowKey('read', exchange, routingKey);
    }
  }

  #uniqueName(prefix: string): string {
    return prefix + digestOf([this.#client.ctx.random.uuid()]);
  }
}

/** RabbitMQ drops line breaks from names. */
function stripLineBreaks(name: string): string {
  return name.replaceAll(/[\r\n]/g, '');
}
