/**
 * A model of a broker. It determines which steps have only one valid result, and what the player must wait for after
 * each. The transcript comes from the real broker. Mode `self` checks the model against RabbitMQ.
 */
import { dropsHead, Flow, overflows } from './flow.ts';
import { effectiveRules } from './policies.ts';
import { addressOf, deleteExchange, isBound, removeBindings, route } from './routing.ts';
import { type Channel, type Delivery, type Queue, requirePlayable, type State, UnplayableStepError } from './state.ts';
import { type Binding, type ChannelOptions, CLIENTS, isQueue, type Publish, type Step } from './steps.ts';

export type Move = Step | { readonly do: 'interrupt'; readonly client: number };
type StepOf<Name> = Step & { readonly do: Name };

export interface Prediction {
  /** The effects of the step, including the resulting state. */
  readonly flow: Flow;
  /** The ids of the deliveries that the step settles, or the tag of the consumer that it starts or cancels. */
  readonly subjects: readonly string[];
}

export function initialState(): State {
  const channels = CLIENTS.map(() => channel({}));
  return {
    exchanges: new Map(),
    queues: new Map(),
    policies: new Map(),
    wasQuorum: {},
    channels,
    bindings: [],
    serial: 0,
  };
}

/** Predicts the effects of a step. @returns undefined if the step cannot be played (see {@link UnplayableStepError}) */
export function predict(before: State, move: Move): Prediction | undefined {
  const flow = new Flow(structuredClone(before));
  try {
    const subjects = apply(flow, move) ?? [];
    flow.finish();
    // nothing confirms that the broker has noticed a lost connection, so the counts have to show it
    if (['dropLink', 'closeConnection', 'interrupt'].includes(move.do))
      for (const queue of flow.touched)
        for (const isOriginal of [false, true])
          requirePlayable(countsOf(flow.state, queue.name, isOriginal) !== countsOf(before, queue.name, isOriginal));
    return { flow, subjects };
  } catch (error) {
    if (error instanceof UnplayableStepError) return undefined;
    throw error;
  }
}

export function countsOf(state: State, name: string, isOriginal: boolean): string {
  const queue = state.queues.get(name);
  if (queue === undefined) return 'missing';
  const consumers = queue.consumers.length + (isOriginal ? extraConsumersOf(state, queue) : 0);
  return `${queue.ready.length} ready, ${consumers} consumers`;
}

/**
 * How RabbitMQ's consumer count differs from ours. Its quorum queues count each get and each cancelled consumer until
 * their deliveries are settled, and omit those that wait behind a single active consumer.
 */
function extraConsumersOf({ channels }: State, queue: Queue): number {
  const held = channels.flatMap((each) => each.held).filter((each) => queue.quorum && each.queue === queue);
  const former = held.filter(({ consumer }) => consumer === undefined || !queue.consumers.includes(consumer));
  const waiting = queue.quorum && queue.singleActiveConsumer ? queue.consumers.slice(1) : [];
  return new Set(former.map((each) => each.consumer ?? each)).size - waiting.length;
}

/** A consumer's tag is the number of its step, which also makes its priority unique. */
export function priorityOf({ priority = 0 }: StepOf<'consume'>, flow: Flow): number {
  return 1000 * priority + flow.step;
}

function apply(flow: Flow, step: Move): string[] | undefined {
  const { state } = flow;
  const own = state.channels[step.client];
  if ('queue' in step) return onQueue(flow, step);
  if (step.do === 'settle') return settle(flow, step);
  if (step.do === 'cancel') return cancel(flow, step);
  if (step.do === 'interrupt') interrupt(flow);
  else if (step.do === 'setPolicy' || step.do === 'deletePolicy') changePolicy(flow, step);
  else if ('source' in step) bind(flow, step);
  else if (step.do === 'declareExchange') {
    requirePlayable(!state.exchanges.has(step.exchange));
    state.exchanges.set(step.exchange, step);
  } else if (step.do === 'deleteExchange') {
    requirePlayable(state.exchanges.has(step.exchange));
    if (step.ifUnused && isBound(state, step.exchange)) refuse(flow, step);
    else deleteExchange(state, step.exchange);
  } else if (step.do === 'publish') {
    requirePlayable(step.exchange === '' || state.exchanges.has(step.exchange));
    requirePlayable(!state.exchanges.get(step.exchange)?.internal);
    if (own.transactional) own.publishes.push({ publish: step, route: routeOf(state, step) });
    else publish(flow, step);
  } else if (step.do === 'recover') flow.settle(step.client, unsettled(own), 'requeue', 'recover');
  else if (step.do === 'commit' || step.do === 'rollback') {
    requirePlayable(own.publishes.length + own.settlements.length > 0);
    if (step.do === 'commit') commit(flow, step.client);
    [own.publishes, own.settlements] = [[], []];
  } else if (step.do === 'closeChannel') close(flow, [step.client], step);
  else if (step.do === 'closeConnection' || step.do === 'dropLink') disconnect(flow, [step.client], step);
}

function onQueue(flow: Flow, step: Extract<Step, { queue: string }>): string[] | undefined {
  const { client } = step;
  const queue = flow.state.queues.get(step.queue);
  if (queue?.quorum) requirePlayable(isComparableOnQuorumQueue(flow.state, queue, step));
  if (queue === undefined) {
    requirePlayable(step.do === 'declareQueue');
    // RabbitMQ closes a connection whose channel has used the name for another type of queue
    flow.state.wasQuorum[step.queue] ??= step.quorum === true;
    requirePlayable(flow.state.wasQuorum[step.queue] === (step.quorum === true));
    const owner = step.exclusive ? client : undefined;
    const created = { ...step, declared: step, step: flow.step, name: step.queue, owner, ready: [], consumers: [] };
    flow.state.queues.set(step.queue, created);
    applyPolicies(flow.state, created);
  } else if (isLocked(queue, client)) refuse(flow, step);
  else if (step.do === 'consume') return consume(flow, queue, step);
  else if (step.do === 'get') flow.get(queue, client, step.noAck ?? false);
  else if (step.do === 'purge') {
    queue.ready = [];
    flow.change(queue, 'purge');
  } else if (step.do === 'deleteQueue') {
    if ((step.ifEmpty && queue.ready.length > 0) || (step.ifUnused && queue.consumers.length > 0)) refuse(flow, step);
    else flow.delete(queue);
  }
}

/** Our quorum queues serve the other requests as classic queues do, and RabbitMQ's do not. */
function isComparableOnQuorumQueue(state: State, queue: Queue, step: Step): boolean {
  if (step.do === 'consume')
    return !step.exclusive && !(step.noAck && step.prefetch) && !state.channels[step.client].sharedPrefetch;
  if (step.do === 'declareQueue') return extraConsumersOf(state, queue) === 0;
  if (step.do === 'deleteQueue') return !step.ifEmpty && !step.ifUnused;
  // the reply to a get still counts the expired messages that follow
  return !(step.do === 'get' && (queue.singleActiveConsumer || queue.ready[1]?.expires));
}

function changePolicy(flow: Flow, step: StepOf<'setPolicy' | 'deletePolicy'>): void {
  const { policies, queues } = flow.state;
  const id = `${step.operator} ${step.priority}`;
  if (step.do === 'setPolicy') policies.set(id, step);
  else requirePlayable(policies.delete(id));
  for (const queue of queues.values()) if (applyPolicies(flow.state, queue)) flow.change(queue, 'policy');
}

/** @returns whether the queue's rules have changed */
function applyPolicies(state: State, queue: Queue): boolean {
  const before = { ...queue };
  Object.assign(queue, effectiveRules(state, queue));
  // RabbitMQ applies the new length, the new size and the new `overflow` one after the other, and drops in between
  const between = { ...queue, overflow: before.overflow };
  requirePlayable(dropsHead(queue) || !overflows(between));
  // RabbitMQ's quorum queues accept some messages beyond a `reject-publish` limit
  requirePlayable(!queue.quorum || dropsHead(queue));
  // behind older messages, RabbitMQ's classic queues may discard a message with a TTL of 0 at once
  const isEmpty = queue.ready.length === 0 && state.channels.every((each) => heldOf(each, queue).length === 0);
  requirePlayable(queue.messageTtl === undefined || isEmpty);
  return JSON.stringify(queue) !== JSON.stringify(before);
}

function bind(flow: Flow, step: StepOf<'bind' | 'unbind'>): void {
  const { state } = flow;
  const { source, destination, key } = step;
  requirePlayable(
    state.exchanges.has(source) && (isQueue(destination) ? state.queues : state.exchanges).has(destination),
  );
  const isSame = (other: Binding): boolean =>
    other.source === source && other.destination === destination && other.key === key;
  const exists = state.bindings.some(isSame);
  if (isLocked(state.queues.get(destination), step.client) && (exists || step.do === 'bind')) refuse(flow, step);
  else if (step.do === 'unbind') removeBindings(state, isSame);
  else if (!exists) state.bindings.push({ source, destination, key });
}

/** @returns true if no queue refused a message */
function publish(flow: Flow, step: Publish): boolean {
  const { exchange, bodies, priority = 0, expires = false } = step;
  const common = { ...addressOf(step), priority, expires, serial: 0, isRedelivered: false, returns: 0, deaths: [] };
  const queues = route(flow.state, exchange, common);
  requirePlayable(!expires || bodies.length === 1);
  return bodies
    .flatMap((body) => queues.map((queue) => flow.enqueue(queue, { ...common, bytes: body.length }, ['publish'])))
    .every(Boolean);
}

function consume(flow: Flow, queue: Queue, step: StepOf<'consume'>): string[] {
  const { client, noAck = false, exclusive = false } = step;
  const prefetch = flow.state.channels[client].sharedPrefetch ? 0 : (step.prefetch ?? 0);
  const tag = `c${flow.step}`;
  // RabbitMQ may hold back a no-ack consumer together with the other consumers of its channel
  requirePlayable(!(noAck && flow.state.channels[client].sharedPrefetch));
  const isShared = queue.consumers.length > 0 || queue.singleActiveConsumer;
  if ((exclusive && isShared) || queue.consumers[0]?.exclusive) refuse(flow, step);
  else {
    queue.consumers.push({ tag, client, prefetch, noAck, exclusive, priority: priorityOf(step, flow), delivered: 0 });
    flow.change(queue, 'consume');
  }
  return [tag];
}

function cancel(flow: Flow, { client, pick }: StepOf<'cancel'>): string[] {
  const own = [...flow.state.queues.values()].flatMap((queue) =>
    queue.consumers.filter((consumer) => consumer.client === client).map(({ tag }) => ({ queue, tag })),
  );
  requirePlayable(own.length > 0);
  const { queue, tag } = own[pick % own.length];
  flow.cancel(queue, (consumer) => consumer.tag === tag);
  if (flow.state.queues.has(queue.name)) flow.change(queue, 'cancel');
  // RabbitMQ leaves the next single active consumer waiting until something else happens in the queue
  requirePlayable(flow.deliveries.length === 0);
  return [tag];
}

function settle(flow: Flow, { client, outcome, pick, multiple }: StepOf<'settle'>): string[] {
  const own = flow.state.channels[client];
  const held = unsettled(own);
  requirePlayable(held.length > 0);
  const last = held[pick % held.length];
  const deliveries = multiple ? held.filter(({ step }) => step <= last.step) : [last];
  if (own.transactional) own.settlements.push({ deliveries, outcome });
  else flow.settle(client, deliveries, outcome, 'settle');
  return deliveries.map(({ id }) => id);
}

function commit(flow: Flow, client: number): void {
  const { publishes, settlements } = flow.state.channels[client];
  for (const each of publishes) requirePlayable(routeOf(flow.state, each.publish) === each.route);
  if (!publishes.map((each) => publish(flow, each.publish)).every(Boolean)) {
    requirePlayable(flow.state.channels[client].held.length === 0 && flow.deliveries.length === 0);
    refuse(flow, { client });
  }
  for (const [at, { deliveries, outcome }] of settlements.entries()) {
    const hasRivals = deliveries.some(({ queue }) => queue.consumers.length > 1);
    flow.settle(client, deliveries, outcome, outcome === 'ack' && !hasRivals ? 'ack' : `settle ${at}`);
  }
}

/** Models a fault: all clients lose their connections, in any order. */
function interrupt(flow: Flow): void {
  for (const each of flow.state.channels)
    each.held = each.held.map((delivery) => ({ ...delivery, message: { ...delivery.message, returns: NaN } }));
  const held = flow.state.channels.flatMap((each, client) => each.held.map((delivery) => ({ ...delivery, client })));
  for (const queue of flow.state.queues.values()) {
    const requeued = held.filter((each) => each.queue === queue);
    const clients = new Set([...requeued, ...queue.consumers].map(({ client }) => client));
    const messages = requeued.map(({ message }) => message);
    requirePlayable(clients.size <= 1 || !(overflows(queue, messages) || queue.ready.some(({ expires }) => expires)));
  }
  disconnect(flow, CLIENTS, {});
}

function disconnect(flow: Flow, clients: readonly number[], options: ChannelOptions): void {
  for (const queue of flow.state.queues.values()) {
    if (queue.owner === undefined || !clients.includes(queue.owner)) continue;
    requirePlayable(
      queue.deadLetterExchange === undefined || !overflows(queue, heldOf(flow.state.channels[queue.owner], queue)),
    );
    queue.consumers = [];
    flow.delete(queue);
  }
  close(flow, clients, options);
}

/** Models a channel error. The player then opens a new channel with the default options. */
function refuse(flow: Flow, { client }: { readonly client: number }): void {
  close(flow, [client], {});
}

function close(flow: Flow, clients: readonly number[], options: ChannelOptions): void {
  const { channels, queues } = flow.state;
  for (const queue of queues.values()) flow.cancel(queue, ({ client }) => clients.includes(client));
  for (const client of clients) {
    flow.settle(client, channels[client].held, 'requeue', 'close');
    channels[client] = channel(options);
  }
  // the next single active consumer takes over
  for (const queue of new Set(flow.touched)) flow.change(queue, 'close');
}

function channel({ transactional, sharedPrefetch }: ChannelOptions): Channel {
  return { transactional, sharedPrefetch, held: [], publishes: [], settlements: [] };
}

function unsettled({ held, settlements }: Channel): Delivery[] {
  return held.filter((each) => !settlements.some(({ deliveries }) => deliveries.includes(each)));
}

function heldOf({ held }: Channel, queue: Queue): Delivery['message'][] {
  return held.filter((each) => each.queue === queue).map(({ message }) => message);
}

function isLocked(queue: Queue | undefined, client: number): boolean {
  return queue?.owner !== undefined && queue.owner !== client;
}

/**
 * Describes where a publish would be routed now. A commit is playable only if this has not changed, because RabbitMQ
 * routes a transaction's message when it is published, whereas our broker routes it at the commit.
 */
function routeOf(state: State, step: Publish): string {
  const { exchange } = step;
  const queues = route(state, exchange, addressOf(step));
  const isOpen = exchange === '' || (state.exchanges.has(exchange) && !state.exchanges.get(exchange)?.internal);
  return `${isOpen} ${queues.map((queue) => queue.step)}`;
}
