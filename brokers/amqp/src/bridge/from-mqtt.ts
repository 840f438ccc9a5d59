import type {
  AmqpSender,
  Bridge,
  BridgeCopy,
  CopyOptions,
  Message as MqttMessage,
  QueueAnswers,
  QueueCopies,
} from '@robustmq/broker-common/internal/mqtt';
import { TimeBudget } from '@robustmq/broker-common/internal/net';
import { type BrokerContext, isStorageError, type Principal, RobustError, StorageError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';
import { MAX_HEADERS } from '../limits.ts';
import { type Message, NO_FIELDS } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import type { AmqpSettings } from '../settings.ts';
import type { KnownExchange, KnownQueue } from '../topology/catalog.ts';
import { ClientContext } from '../topology/client-context.ts';
import type { Outcome } from '../topology/fanout-sink.ts';
import { Publishing } from '../topology/publishing.ts';
import { through } from '../topology/rights.ts';
import { type Destinations, route } from '../topology/route.ts';
import type { Topology } from '../topology/topology.ts';
import { isShortString } from '../v10/field-values.ts';
import { encodeTable } from '../v091/codec/field-table.ts';
import { toAmqp } from './convert.ts';
import { recordsFor } from './queue-records.ts';
import { isFinal } from './will-copies.ts';

/** Bytes reserved in a content header frame for all properties except the headers. */
const PROPERTY_BYTES = 1024;

interface Accepted {
  readonly queues: readonly KnownQueue[];
  /** Why other queues do not take the message. */
  readonly rejection?: StorageError | undefined;
}

/**
 * Routes the messages of one MQTT publisher through `amq.topic`, with that publisher's permissions. Queues that the
 * publisher may not write to are skipped. The message itself is still stored: MQTT 3 acknowledges and drops a refused
 * message, so any binding to such a queue would silently discard it.
 */
export class FromMqtt implements AmqpSender {
  readonly #settings: AmqpSettings;
  readonly #bridge: Bridge;
  readonly #client: ClientContext;
  readonly #budget: TimeBudget;
  #lazyPublishing: Publishing | undefined;

  constructor(ctx: BrokerContext<AmqpSettings>, topology: Topology, bridge: Bridge, principal: Principal) {
    this.#settings = ctx.config;
    this.#bridge = bridge;
    this.#client = new ClientContext(ctx, topology, bridge.virtualHost, principal, principal.name);
    this.#budget = new TimeBudget(ctx.clock);
  }

  prepare(given: MqttMessage, how: CopyOptions): Promise<QueueCopies> | undefined {
    const { ctx, topology, vhost } = this.#client;
    const message = toAmqp(given);
    const host = topology.catalog.host(vhost);
    const exchange = host?.exchanges.get(message.exchange);
    if (host === undefined || exchange === undefined) return undefined;
    const mayWrite = this.#client.mayWriteThrough(exchange);
    const skipped = new Set<KnownQueue>();
    const found = this.#budget.run(route(ctx, topology.catalog, host, exchange, message, mayWrite, skipped));
    if (!(found instanceof Promise) && found.queues.length === 0 && skipped.size === 0 && !found.refusal)
      return undefined;
    return this.#copyOf(exchange, message, found, skipped, given.topic, how).catch((error: unknown) =>
      Promise.reject(toStorageError(error)),
    );
  }

  async #copyOf(
    exchange: KnownExchange,
    message: Message,
    found: Destinations | Promise<Destinations>,
    skipped: ReadonlySet<KnownQueue>,
    name: string,
    { inTransaction, isWill }: CopyOptions,
  ): Promise<QueueCopies> {
    const { queues: routed, refusal, delay } = await found;
    const topic = this.#bridge.mqtt.topicOf(name);
    const bound = withoutQueueOn(topic, routed);
    const client = this.#client;
    const allowExchange = (): void => {
      client.allow('write', 'exchange', exchange.name, exchange.resource);
      client.allowKey('write', exchange, message.routingKey, client.principal.clientId);
    };
    const ofExchange = bound.length > 0 && message.exchange !== '' ? denialOf(allowExchange) : undefined;
    if (ofExchange !== undefined) return { denial: ofExchange };
    // an exclusive queue can be forbidden through one exchange and permitted through another
    const forbidden = withoutQueueOn(topic, [...skipped]).find((queue) => !bound.includes(queue));
    const ofQueue =
      forbidden &&
      denialOf(() => client.allow('write', 'queue', forbidden.name, through(exchange.resource, forbidden.resource)));
    const ofRouting = ofQueue ?? (refusal && toStorageError(refusal));
    if (bound.length === 0) return { denial: ofRouting };
    const { queues, rejection } = await (isWill ? this.#checkWill(message, bound) : this.#check(message, bound));
    const denial = rejection ?? ofRouting;
    if (queues.length === 0) return { denial };
    const enqueue = (some: readonly KnownQueue[], sink: PublishSink): Promise<void> | undefined =>
      this.#publishing.enqueueChecked(message, { queues: some, delay }, sink);
    const { records, others } = inTransaction
      ? await recordsFor(client, message, { queues, delay })
      : { records: [], others: queues };
    if (others.length === 0) return { records, denial };
    const copy: BridgeCopy = {
      store: (done) => enqueue(others, { published: (_, outcome) => done(errorOf(outcome)) }),
    };
    const storeRest = async (answers: QueueAnswers): Promise<StorageError | undefined> => {
      const offers: Promise<void>[] = [];
      for (const known of others.filter(({ id }) => !answers.has(id))) {
        const { promise, resolve } = Promise.withResolvers<Outcome>();
        await (enqueue([known], { published: (_, outcome) => resolve(outcome) }) ?? this.#budget.turn());
        offers.push(
          promise.then(async (outcome) => {
            if (await isFinal(outcome, known, message)) answers.set(known.id, errorOf(outcome));
          }),
        );
      }
      await Promise.all(offers);
      return others.every(({ id }) => answers.has(id)) ? undefined : toStorageError('refused');
    };
    return { records, copy, storeRest, denial };
  }

  /** @throws if the message is too large, or a queue's schema rejects it */
  async #check(message: Message, queues: readonly KnownQueue[]): Promise<Accepted> {
    checkSize(message, this.#settings);
    await this.#publishing.checkSchemas(message, queues);
    return { queues };
  }

  /** Nobody could send a will again, so it skips the queues that reject it. @throws if a check can be retried */
  async #checkWill(message: Message, queues: readonly KnownQueue[]): Promise<Accepted> {
    let rejection = denialOf(() => checkSize(message, this.#settings));
    if (rejection !== undefined) return { queues: [], rejection };
    const accepting: KnownQueue[] = [];
    for (const queue of queues) {
      const error = await this.#publishing.checkSchemas(message, [queue]).then(() => undefined, toStorageError);
      if (error?.retryable) throw error;
      if (error === undefined) accepting.push(queue);
      else rejection = error;
    }
    return { queues: accepting, rejection };
  }

  /** Created on first use, since most MQTT publishers reach no queue. */
  get #publishing(): Publishing {
    this.#lazyPublishing ??= new Publishing(this.#client);
    return this.#lazyPublishing;
  }
}

/** Drops the queue backed by the topic that stores the MQTT message, since that queue reads the message from there. */
export function withoutQueueOn(topic: string, queues: readonly KnownQueue[]): KnownQueue[] {
  return queues.filter(({ identity, topicName }) => identity.node !== undefined || topicName !== topic);
}

function denialOf(allow: () => void): StorageError | undefined {
  try {
    return void allow();
  } catch (error) {
    return toStorageError(error);
  }
}

/** Throws if the message is too large to send to an AMQP consumer. MQTT allows larger messages than AMQP. */
function checkSize({ routingKey, properties: { headers = NO_FIELDS }, body }: Message, settings: AmqpSettings): void {
  if (!isShortString(routingKey)) throw new StorageError('TOPIC_INVALID', 'a routing key may have at most 255 bytes');
  if (body.length > settings.maxMessageBytes)
    throw new StorageError('BATCH_TOO_LARGE', `an AMQP message may have at most ${settings.maxMessageBytes} bytes`);
  const maxHeaderBytes = settings.maxFrameBytes - PROPERTY_BYTES;
  if (headers.size > MAX_HEADERS || (headers.size > 0 && encodeTable(headers).length > maxHeaderBytes))
    throw new StorageError(
      'BATCH_TOO_LARGE',
      `an AMQP message may have at most ${MAX_HEADERS} headers totalling ${maxHeaderBytes} bytes`,
    );
}

function errorOf(outcome: Outcome): StorageError | undefined {
  return outcome === 'stored' || outcome === 'unroutable' ? undefined : toStorageError(outcome);
}

/** Converts a failure to a `StorageError`, from which the MQTT broker derives its reason code. */
function toStorageError(error: unknown): StorageError {
  if (isStorageError(error)) return error;
  if (error === 'refused') return new StorageError('BACKPRESSURE', 'an AMQP queue is full or cannot store the message');
  const message = errorMessage(error);
  const isDenied = error instanceof AmqpError && error.reply === 'ACCESS_REFUSED';
  const cause = isDenied ? new RobustError('NOT_AUTHORIZED', message) : error;
  return new StorageError('IO_ERROR', message, { cause, outcome: 'none' });
}
