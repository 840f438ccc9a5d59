/** The model's queues: how messages move during one step, and whether timing could change the result. */
import { removeBindings, route } from './routing.ts';
import { type Consumer, type Delivery, type Message, type Queue, requirePlayable, type State } from './state.ts';
import type { Outcome } from './steps.ts';

/**
 * The cause of a change to a queue: a client's action, followed by the names of any queues that a dead letter has
 * passed through.
 */
type Cause = readonly string[];

export class Flow {
  /** The queues that the step affected, in causal order. */
  readonly touched: Queue[] = [];
  readonly deliveries: Delivery[] = [];
  /** Consumers whose queue was deleted. */
  readonly cancelled: string[] = [];
  readonly state: State;
  readonly step: number;
  /** RabbitMQ 3.10 raises a consumer's prefetch for good if a message that it requeues is at the delivery limit. */
  returnsCreditTwice = false;
  readonly #inputs = new Map<Queue, string[]>();
  readonly #deadLetters: { readonly from: Queue; readonly message: Message; readonly cause: Cause }[] = [];
  readonly #arrivals = new Set<Queue>();
  #hasDeleted = false;

  constructor(state: State) {
    this.state = state;
    this.step = ++state.serial;
  }

  /** @returns false if the queue refuses the message */
  enqueue(queue: Queue, arrived: Message, cause: Cause): boolean {
    const message = { ...arrived, expires: arrived.expires || queue.messageTtl === 0 };
    // a message that is about to expire may still count towards the limit
    requirePlayable(!(message.expires && isLimited(queue) && this.#arrivals.has(queue)));
    this.#recordInput(queue, cause);
    const hasConsumer = this.#nextConsumer(queue) !== undefined;
    requirePlayable(!(message.expires && (hasConsumer || (queue.maxPriority && queue.ready.length > 0))));
    // a broker may sort messages that arrive together before it delivers or drops the first
    requirePlayable(
      !(queue.maxPriority && this.#arrivals.has(queue) && (queue.consumers.length > 0 || isLimited(queue))),
    );
    this.#arrivals.add(queue);
    if (!dropsHead(queue) && exceeds(queue, [...queue.ready, message])) {
      if (queue.overflow === 'reject-publish-dlx') this.#deadLetter(queue, message, 'maxlen', cause);
      return false;
    }
    queue.ready.push({ ...message, serial: ++this.state.serial });
    this.#dispatch(queue, cause);
    return true;
  }

  get(queue: Queue, client: number, noAck: boolean): void {
    const message = queue.ready.shift();
    if (message !== undefined) this.#deliver({ id: `get${this.step}`, step: this.step, queue, message }, client, noAck);
    this.change(queue, 'get');
  }

  change(queue: Queue, action: string): void {
    this.#recordInput(queue, [action]);
    this.#dispatch(queue, [action]);
  }

  settle(client: number, deliveries: readonly Delivery[], outcome: Outcome, action: string): void {
    const channel = this.state.channels[client];
    const wasFull = this.#isChannelFull(client);
    // RabbitMQ may use the channel's new credit for a waiting message before the requeued or rejected one has moved
    const isMoving = ({ queue }: Delivery): boolean => outcome === 'requeue' || queue.deadLetterExchange !== undefined;
    if (wasFull && outcome !== 'ack' && deliveries.some(isMoving))
      requirePlayable(queuesOf(this.state, client).every(({ ready }) => ready.length === 0));
    channel.held = channel.held.filter((each) => !deliveries.includes(each));
    const queues = new Set(deliveries.map(({ queue }) => queue).filter((queue) => this.#exists(queue)));
    for (const { queue, message } of deliveries.filter(({ queue }) => queues.has(queue)))
      if (outcome === 'reject') this.#deadLetter(queue, message, 'rejected', [action]);
      else if (outcome === 'requeue') this.#requeue(queue, message, [action]);
    for (const queue of queues) requireOneQuorumResult(queue, deliveries, outcome);
    this.returnsCreditTwice ||= outcome === 'requeue' && deliveries.some(isAtLimitWithPrefetch);
    for (const queue of action === 'close' ? [] : queues) {
      // RabbitMQ settles the deliveries of each consumer, and of each get, separately and in any order
      const parts = new Set(deliveries.filter((each) => each.queue === queue).map((each) => each.consumer ?? each));
      const hasDeadLetters = queue.deadLetterExchange !== undefined && (outcome === 'reject' || overflows(queue));
      requirePlayable(
        parts.size === 1 || (!hasDeadLetters && queue.consumers.length <= (outcome === 'requeue' ? 0 : 1)),
      );
      // RabbitMQ sorts the dead letters of one nack by priority
      requirePlayable(!(hasDeadLetters && queue.maxPriority && outcome === 'reject' && deliveries.length > 1));
      // a dead letter that returns to its priority queue may or may not overtake the next delivery
      requirePlayable(!(hasDeadLetters && queue.maxPriority && queue.consumers.length > 0 && queue.ready.length > 0));
    }
    // RabbitMQ drops the head before it offers requeued messages to consumers
    for (const queue of queues) requirePlayable(!(overflows(queue) && this.#nextConsumer(queue)));
    if (channel.sharedPrefetch)
      for (const queue of queuesOf(this.state, client)) {
        // RabbitMQ handles the channel's new credit and a requeued or dead-lettered message as separate events
        requirePlayable(!(outcome === 'reject' && wasFull && isLimited(queue) && queue.ready.length > 0));
        requirePlayable(!(outcome === 'requeue' && queues.has(queue) && queue.consumers.length > 1));
        queues.add(queue);
      }
    for (const queue of queues) this.change(queue, action);
  }

  cancel(queue: Queue, isCancelled: (consumer: Consumer) => boolean): void {
    if (!queue.consumers.some(isCancelled)) return;
    queue.consumers = queue.consumers.filter((consumer) => !isCancelled(consumer));
    if (queue.autoDelete && queue.consumers.length === 0) this.delete(queue);
    else this.touched.push(queue);
  }

  delete(queue: Queue): void {
    this.cancelled.push(...queue.consumers.map(({ tag }) => tag));
    this.#hasDeleted = true;
    this.state.queues.delete(queue.name);
    removeBindings(this.state, ({ destination }) => destination === queue.name);
  }

  /** Routes the dead letters, after the client's action. */
  finish(): void {
    requirePlayable(!(this.#hasDeleted && this.#deadLetters.length > 0));
    for (const { from, message, cause } of this.#deadLetters)
      for (const queue of route(this.state, from.deadLetterExchange ?? '', message))
        if (!isCycle(message, queue)) this.enqueue(queue, message, [...cause, from.name]);
    // consumers compete for the last credit of a channel
    for (const [client, { held }] of this.state.channels.entries()) {
      if (!this.#isChannelFull(client) || !held.some(({ step, consumer }) => consumer && step === this.step)) continue;
      const isCompeting = (queue: Queue): boolean =>
        queue.ready.length > 0 || this.#arrivals.has(queue) || this.deliveries.some((each) => each.queue === queue);
      const rivals = queuesOf(this.state, client).flatMap((queue) => (isCompeting(queue) ? queue.consumers : []));
      requirePlayable(rivals.filter((consumer) => consumer.client === client).length <= 1);
    }
  }

  /** Inputs from different sources race, unless the second follows from the first. */
  #recordInput(queue: Queue, cause: Cause): void {
    const [source, earlier] = [cause.join(), this.#inputs.get(queue) ?? []];
    requirePlayable(earlier.every((each) => each === source) || (earlier.length === 1 && cause.includes(queue.name)));
    this.#inputs.set(queue, [...earlier, source]);
    if (this.touched.at(-1) !== queue) this.touched.push(queue);
  }

  #requeue(queue: Queue, message: Message, cause: Cause): void {
    const { quorum, deliveryLimit = Infinity, ready } = queue;
    requirePlayable(deliveryLimit === Infinity || !Number.isNaN(message.returns));
    if (message.returns >= deliveryLimit) return void this.#deadLetter(queue, message, 'delivery_limit', cause);
    // RabbitMQ puts it behind the other requeued messages, and 3.10 behind all messages unless there is a limit
    const ahead = ready.filter(({ isRedelivered }) => quorum && (isRedelivered || deliveryLimit === Infinity));
    requirePlayable(ahead.every(({ serial }) => serial < message.serial));
    ready.push({ ...message, isRedelivered: true, returns: message.returns + 1 });
  }

  #dispatch(queue: Queue, cause: Cause): void {
    const rank = ({ priority }: Message): number => Math.min(priority, queue.maxPriority ?? 0);
    queue.ready.sort((a, b) => rank(b) - rank(a) || a.serial - b.serial);
    // RabbitMQ 3.10 reverses the dead letters that a quorum queue drops at once
    if (queue.quorum && queue.deadLetterExchange !== undefined) requirePlayable(!exceeds(queue, queue.ready.slice(1)));
    for (let [message] = queue.ready; message !== undefined; [message] = queue.ready) {
      const consumer = this.#nextConsumer(queue);
      if (message.expires) {
        requirePlayable(!overflows(queue));
        this.#deadLetter(queue, message, 'expired', cause);
      } else if (consumer !== undefined) {
        const id = `${consumer.tag}/${consumer.delivered++}`;
        this.#deliver({ id, step: this.step, queue, message, consumer }, consumer.client, consumer.noAck);
      } else if (overflows(queue)) this.#deadLetter(queue, message, 'maxlen', cause);
      else break;
      queue.ready.shift();
    }
  }

  #deliver(delivery: Delivery, client: number, noAck: boolean): void {
    this.deliveries.push(delivery);
    if (!noAck) this.state.channels[client].held.push(delivery);
  }

  #deadLetter(from: Queue, message: Message, reason: string, cause: Cause): void {
    if (from.deadLetterExchange === undefined) return;
    const deaths = [{ queue: from.name, reason }, ...message.deaths];
    const keys = from.deadLetterKey === undefined ? message.keys : [from.deadLetterKey];
    const letter = { ...message, keys, deaths, expires: false, isRedelivered: false, returns: 0 };
    this.#deadLetters.push({ from, cause, message: letter });
  }

  /** No two consumers have the same priority, because the round-robin order among equal consumers is unspecified. */
  #nextConsumer({ consumers, singleActiveConsumer }: Queue): Consumer | undefined {
    const active = singleActiveConsumer ? consumers.slice(0, 1) : consumers.toSorted((a, b) => b.priority - a.priority);
    return active.find((consumer) => {
      const held = this.state.channels[consumer.client].held.filter((each) => each.consumer === consumer);
      return consumer.noAck || (held.length < (consumer.prefetch || Infinity) && !this.#isChannelFull(consumer.client));
    });
  }

  #isChannelFull(client: number): boolean {
    const { held, sharedPrefetch = Infinity } = this.state.channels[client];
    return held.filter(({ consumer }) => consumer !== undefined).length >= sharedPrefetch;
  }

  #exists(queue: Queue): boolean {
    return this.state.queues.get(queue.name) === queue;
  }
}

/** The queues that a client consumes from. */
export function queuesOf({ queues }: State, client: number): Queue[] {
  return [...queues.values()].filter(({ consumers }) => consumers.some((each) => each.client === client));
}

export function isLimited({ maxLength, maxBytes }: Queue): boolean {
  return maxLength !== undefined || maxBytes !== undefined;
}

export function overflows(queue: Queue, requeued: readonly Message[] = []): boolean {
  return dropsHead(queue) && exceeds(queue, [...queue.ready, ...requeued]);
}

export function dropsHead({ overflow = 'drop-head' }: Queue): boolean {
  return overflow === 'drop-head';
}

/** A quorum queue takes back the deliveries of each consumer and get separately, also when their channel closes. */
function requireOneQuorumResult(queue: Queue, deliveries: readonly Delivery[], outcome: Outcome): void {
  const parts = new Set(deliveries.filter((each) => each.queue === queue).map((each) => each.consumer ?? each));
  requirePlayable(!queue.quorum || outcome !== 'requeue' || parts.size === 1);
}

function isAtLimitWithPrefetch({ queue, consumer, message }: Delivery): boolean {
  const isAtLimit = message.returns >= (queue.deliveryLimit ?? Infinity);
  return isAtLimit && queue.consumers.some((each) => each === consumer && Boolean(each.prefetch));
}

function exceeds({ maxLength = Infinity, maxBytes = Infinity }: Queue, messages: readonly Message[]): boolean {
  return messages.length > maxLength || messages.reduce((sum, { bytes }) => sum + bytes, 0) > maxBytes;
}

/** Whether the message was already dead-lettered from this queue, and has not been rejected since. */
function isCycle({ deaths }: Message, { name }: Queue): boolean {
  const entries = new Set(deaths.map(({ queue, reason }) => `${queue} ${reason}`));
  const isRejected = deaths.map(({ reason }) => reason === 'rejected');
  // RabbitMQ 3.10 reorders the older entries, so it may overlook a rejection or a cycle
  requirePlayable(
    entries.size <= 2 || isRejected[0] || !isRejected.includes(true) || deaths.every(({ queue }) => queue !== name),
  );
  const last = deaths.find(({ queue, reason }) => reason === 'rejected' || queue === name);
  return last !== undefined && last.reason !== 'rejected';
}
