import { storedPrincipal } from '@robustmq/broker-common';
import { Pace, type Principal } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type {
  Binding,
  ExchangeDeclaration,
  HostSession,
  PublishSink,
  Queue,
  QueueCounts,
  QueueDeclaration,
} from '../model/port.ts';
import { argumentsInForce, type KnownExchange, type KnownQueue } from './catalog.ts';
import { deadLetterUserOf } from './dead-letter-route.ts';
import { checkAlternate, checkBinding, checkSameExchange, checkSameQueue, routingOf } from './declarations.ts';
import { DirectReplies, isReplyQueue, REPLY_TO } from './direct-replies.ts';
import { bindingKeyOf, digestOf, isInMemory, type WithPolicy } from './entries.ts';
import { textOf } from './fields.ts';
import { Publishing } from './publishing.ts';
import { defaultExchange, inUse, locked, named, notFound, reservedName } from './refusals.ts';
import { deadLetterRights } from './rights.ts';
import type { Link, NewQueue } from './topology.ts';
import type { Visitor } from './visitor.ts';

const RESERVED = 'amq.';
/** Exclusive queues that are deleted at a time when their connection ends. */
const DELETES_AT_ONCE = 64;

/** What one connection may do to the topology, and in which words it is refused. */
export class Session implements HostSession {
  readonly #visitor: Visitor;
  /** Its exclusive queues, by id. */
  readonly #own = new Map<string, KnownQueue>();
  readonly #replies: DirectReplies;
  readonly #publishing: Publishing;
  #isClosed = false;

  constructor(visitor: Visitor) {
    this.#visitor = visitor;
    this.#replies = new DirectReplies({
      add: (prefix) => this.#addQueue({ ...DirectReplies.DECLARATION, name: this.#uniqueName(prefix) }, true),
      delete: (queue) => this.#deleteQueue(queue),
    });
    this.#publishing = new Publishing(visitor, this.#replies);
  }

  async declareExchange(given: ExchangeDeclaration & WithPolicy): Promise<void> {
    const visitor = this.#visitor;
    const declared = { ...given, name: oneLine(given.name) };
    const { name } = declared;
    const routing = routingOf(declared);
    if (name === '') throw defaultExchange();
    let known = visitor.host.exchanges.get(name);
    visitor.allow(known === undefined ? 'create' : 'describe', 'exchange', name);
    if (known === undefined) {
      if (name.startsWith(RESERVED)) throw reservedName('exchange', name);
      checkAlternate(visitor.vhost, declared);
      const alternate = textOf(argumentsInForce(declared).get('alternate-exchange'));
      if (alternate !== undefined) {
        visitor.allow('read', 'exchange', name);
        visitor.allow('write', 'exchange', alternate || 'amq.default');
      }
      known = await visitor.topology.addExchange(visitor.vhost, declared, routing);
      visitor.changed('create', 'exchange', name);
    }
    checkSameExchange(visitor.vhost, declared, known);
  }

  async checkExchange(given: string): Promise<void> {
    const name = oneLine(given);
    if (name === '') throw defaultExchange();
    this.#visitor.allow('describe', 'exchange', name);
    if ((await this.#findExchange(name)) === undefined) throw notFound('exchange', name, this.#visitor.vhost);
  }

  async deleteExchange(given: string, { ifUnused }: { readonly ifUnused: boolean }): Promise<void> {
    const name = oneLine(given);
    const { vhost, topology } = this.#visitor;
    if (name === '') throw defaultExchange();
    if (name.startsWith(RESERVED))
      throw new AmqpError('ACCESS_REFUSED', `deletion of system ${named('exchange', name, vhost)} not allowed`);
    this.#visitor.allow('delete', 'exchange', name);
    const known = await this.#findExchange(name);
    if (known === undefined) return;
    await topology.deleteExchange(known, ifUnused);
    this.#visitor.changed('delete', 'exchange', name);
  }

  async declareQueue(given: QueueDeclaration): Promise<QueueCounts & { readonly name: string }> {
    if (given.name === REPLY_TO || isReplyQueue(given.name))
      return { ...(await (await this.queue(given.name, 'describe')).counts()), name: given.name };
    const { name, queue } = await this.ensureQueue(given);
    return { ...(await queue.counts()), name };
  }

  /** {@link declareQueue} for who needs no counts. `mayBeReserved`: the name is one that another broker has made up. */
  async ensureQueue(given: QueueDeclaration & WithPolicy, mayBeReserved = false): Promise<KnownQueue> {
    const visitor = this.#visitor;
    const isUnique = oneLine(given.name) === '';
    const declared = { ...given, name: isUnique ? this.#uniqueName('amq.gen-') : oneLine(given.name) };
    const { name } = declared;
    if (!isUnique && !mayBeReserved && name.startsWith(RESERVED)) throw reservedName('queue', name);
    await this.#publishing.settled;
    let known = visitor.host.queues.get(name);
    visitor.allow(known === undefined ? 'create' : 'describe', 'queue', name);
    if (known === undefined) {
      const inForce = { ...declared, arguments: argumentsInForce(declared) };
      visitor.topology.store.check(inForce);
      if (!isInMemory(declared) && (await visitor.topology.store.restrictsTopic(visitor.vhost, inForce)))
        visitor.allowRestricting(name);
      const rights = deadLetterRights(inForce);
      for (const right of rights) visitor.allow(...right);
      const user = rights.length > 0 && { deadLetterUser: storedPrincipal(visitor.principal) };
      known = await this.#addQueue({ ...declared, ...user }, isUnique);
      const exchange = textOf(inForce.arguments.get('x-dead-letter-exchange'));
      visitor.changed('create', 'queue', name, exchange === undefined ? '' : ` with dead letters to '${exchange}'`);
    }
    if (known.identity.exclusive !== declared.exclusive) throw locked(name, visitor.vhost);
    this.#checkOwner(known);
    checkSameQueue(visitor.vhost, declared, { ...known.identity, arguments: known.arguments });
    await this.#takeOverDeadLetters(known);
    return known;
  }

  async deleteQueue(given: string, only: { readonly ifUnused: boolean; readonly ifEmpty: boolean }): Promise<number> {
    const name = oneLine(given);
    const { vhost } = this.#visitor;
    const known = await this.#findQueue(name);
    if (known === undefined || !this.#own.has(known.id)) this.#visitor.allow('delete', 'queue', name);
    if (known === undefined) return 0;
    this.#checkOwner(known);
    const counts = await known.queue.counts().catch((error: unknown) => {
      // a queue that can't be served can still be deleted
      if (only.ifUnused || only.ifEmpty) throw error;
      return { messages: 0, consumers: 0 };
    });
    if (only.ifEmpty && counts.messages > 0)
      throw new AmqpError('PRECONDITION_FAILED', `${named('queue', name, vhost)} not empty`);
    if (only.ifUnused && counts.consumers > 0) throw inUse('queue', name, vhost);
    await this.#deleteQueue(known);
    this.#visitor.changed('delete', 'queue', name, ` with ${counts.messages} messages`);
    return counts.messages;
  }

  async bind(binding: Binding): Promise<void> {
    for (;;) {
      const link = await this.#linkOf(binding);
      if (link instanceof AmqpError) throw link;
      if (link.destination.kind === 'queue') this.#checkOwner(link.destination);
      checkBinding(link.source.routing, link.arguments);
      if (await this.#visitor.topology.bind(link)) return;
    }
  }

  async unbind(binding: Binding): Promise<void> {
    const link = await this.#linkOf(binding);
    if (link instanceof AmqpError) return;
    const { topology } = this.#visitor;
    const { source, destination } = link;
    if (destination.kind === 'queue' && destination.identity.exclusive) {
      const key = bindingKeyOf(source.id, destination.id, link.routingKey, link.arguments);
      if (topology.catalog.binding(key) === undefined) return;
      this.#checkOwner(destination);
    }
    await topology.unbind(link);
  }

  async queue(given: string, operation: 'describe' | 'read'): Promise<Queue> {
    const name = oneLine(given);
    if (name === REPLY_TO) return this.#replies;
    // who answers may ask whether the asker is still there
    const isOpenToAll = operation === 'describe' && isReplyQueue(name);
    if (operation === 'read') this.checkRead(name);
    else if (!isOpenToAll) this.#visitor.allow(operation, 'queue', name);
    const known = await this.#findQueue(name);
    if (known === undefined) throw notFound('queue', name, this.#visitor.vhost);
    if (!isOpenToAll) this.#checkOwner(known);
    return known.queue;
  }

  checkRead(given: string): void {
    const name = oneLine(given);
    if (name === REPLY_TO) return;
    const visitor = this.#visitor;
    visitor.allow('read', 'queue', name);
    const { catalog } = visitor.topology;
    const id = catalog.host(visitor.vhost)?.queues.get(name)?.id;
    if (id === undefined || !this.#own.has(id)) return;
    // an exclusive queue is this user's subscription to the exchanges that it is bound to
    const sources = new Set<string>();
    for (const { source } of catalog.bindingsTo(id)) sources.add(source);
    for (const source of sources) {
      const exchange = catalog.byId(source);
      if (exchange !== undefined) visitor.allow('read', 'exchange', exchange.name, exchange.resource);
    }
  }

  checkHost(): void {
    this.#visitor.allowHost();
  }

  renew(principal: Principal): void {
    this.#visitor.principal = principal;
  }

  publish(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    return this.#publishing.publish(message, sink, token);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const pace = new Pace(this.#visitor.ctx.clock);
    await pace.map([...this.#own.values()], (queue) => this.#deleteQueue(queue), DELETES_AT_ONCE);
    await this.#publishing.settled;
  }

  async #addQueue(declared: NewQueue, isUnique: boolean): Promise<KnownQueue> {
    const { ctx, topology, vhost } = this.#visitor;
    const id = ctx.random.uuid();
    const known = await topology.addQueue(vhost, declared, id, isUnique);
    if (known.id !== id || !declared.exclusive) return known;
    if (this.#isClosed) await topology.deleteQueue(known.identity);
    else this.#own.set(id, known);
    return known;
  }

  #deleteQueue({ id, identity }: KnownQueue): Promise<void> {
    this.#own.delete(id);
    return this.#visitor.topology.deleteQueue(identity);
  }

  /** A route whose user could no longer set it up passes to the next user who declares the queue and could. */
  async #takeOverDeadLetters({ name, identity }: KnownQueue): Promise<void> {
    const visitor = this.#visitor;
    const maySetUp = (user: Visitor): boolean =>
      deadLetterRights(identity).every(([operation, , what]) => user.may(operation, what));
    const current = deadLetterUserOf(visitor.ctx, visitor.topology, identity);
    if (current === undefined || maySetUp(current) || !maySetUp(visitor) || !visitor.may('create', name)) return;
    await visitor.topology.setDeadLetterUser(identity, storedPrincipal(visitor.principal));
    visitor.changed('alter', 'queue', name, `: dead-letter route taken over from '${current.user}'`);
  }

  /** @returns NOT_FOUND where an end is missing, which is no failure of an unbind */
  async #linkOf(binding: Binding): Promise<Link | AmqpError> {
    const { destinationType: kind, routingKey } = binding;
    const [from, to] = [oneLine(binding.source), oneLine(binding.destination)];
    const { vhost } = this.#visitor;
    if (from === '' || (kind === 'exchange' && to === '')) throw defaultExchange();
    this.#visitor.allow('write', kind, to);
    this.#visitor.allow('read', 'exchange', from);
    const source = await this.#findExchange(from);
    if (source === undefined) return notFound('exchange', from, vhost);
    const destination = kind === 'queue' ? await this.#findQueue(to) : await this.#findExchange(to);
    if (destination === undefined) return notFound(kind, to, vhost);
    return { source, destination, routingKey, arguments: binding.arguments };
  }

  async #findExchange(name: string): Promise<KnownExchange | undefined> {
    await this.#publishing.settled;
    return await this.#visitor.topology.find(() => this.#visitor.host.exchanges.get(name));
  }

  async #findQueue(name: string): Promise<KnownQueue | undefined> {
    await this.#publishing.settled;
    return await this.#visitor.topology.find(() => this.#visitor.host.queues.get(name));
  }

  #checkOwner({ id, name, identity }: KnownQueue): void {
    if (identity.exclusive && !this.#own.has(id)) throw locked(name, identity.vhost);
  }

  #uniqueName(prefix: string): string {
    return prefix + digestOf([this.#visitor.ctx.random.uuid()]);
  }
}

/** RabbitMQ drops line breaks from names. */
function oneLine(name: string): string {
  return name.replaceAll(/[\r\n]/g, '');
}
