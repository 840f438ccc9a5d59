import type { Principal, StorageAdapter, StorageError } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { AmqpAuthor } from '../access/amqp/resource.ts';
import type { Publish } from '../state/machine.ts';
import type { Message } from './message/message.ts';

/** A message that the receiving broker has checked and not yet stored. */
export interface BridgeCopy {
  /** Calls `done` once. @returns a promise if the publisher's next message has to wait; it never rejects */
  store(done: (error: StorageError | undefined) => void): Promise<void> | undefined;
}

export interface MqttEndpoint {
  /** Whether messages from AMQP with this name go to MQTT. */
  accepts(name: string): boolean;
  /** The topic that stores what this user publishes under this name. */
  topicOf(name: string): string;
  /**
   * `author` is stored with a delayed message.
   * @throws StorageError, whose cause is NOT_AUTHORIZED if a permission is missing
   */
  prepare(message: Message, principal: AmqpAuthor, author?: AmqpAuthor): Promise<BridgeCopy>;
}

/** The route of one MQTT publisher into AMQP queues. */
export interface AmqpSender {
  /** Undefined if the message is routed to no queue. Rejects with a StorageError. */
  prepare(message: Message, how: CopyOptions): Promise<QueueCopies> | undefined;
}

export interface CopyOptions {
  /** Asks for {@link QueueCopies.records}. */
  readonly inTransaction?: boolean | undefined;
  /** Nobody can be told of a refusal, so the message skips the queues that refuse its content. */
  readonly isWill?: boolean | undefined;
}

export interface QueueCopies {
  /** The caller stores these in the transaction of the MQTT message. */
  readonly records?: readonly Publish[];
  /** For the permitted queues that have no record. */
  readonly copy?: BridgeCopy | undefined;
  /**
   * Replaces `copy` for a will. Stores it in the queues that are not in `answers`, and adds those that take it or
   * refuse it for good. Never rejects.
   * @returns a retryable error if a queue is left
   */
  readonly storeRest?: (answers: QueueAnswers) => Promise<StorageError | undefined>;
  /** Set if the message skips queues because its publisher lacks a permission, or they refuse a will. */
  readonly denial?: StorageError | undefined;
}

/** By queue id: undefined if the queue has the message, and otherwise its refusal. */
export type QueueAnswers = Map<string, StorageError | undefined>;

type OpenSender = (principal: Principal) => AmqpSender;

/**
 * Connects the MQTT broker of a node with its AMQP broker; neither imports the other. The MQTT broker opens first and
 * creates the bridge, and the AMQP broker joins it before it accepts clients.
 */
export class Bridge {
  readonly virtualHost: string;
  readonly mqtt: MqttEndpoint;
  /** Resolves when the AMQP broker has joined. */
  readonly joined: Promise<void>;
  #openSender: OpenSender | undefined;
  #onJoined: (() => void) | undefined;

  private constructor(virtualHost: string, mqtt: MqttEndpoint) {
    this.virtualHost = virtualHost;
    this.mqtt = mqtt;
    this.joined = new Promise((resolve) => (this.#onJoined = resolve));
  }

  static create(storage: StorageAdapter, virtualHost: string, mqtt: MqttEndpoint): Bridge {
    const bridge = new Bridge(virtualHost, mqtt);
    sharedOn(storage).amqTopicBridge = bridge;
    return bridge;
  }

  /** Undefined if the node has no bridge. */
  static of(storage: StorageAdapter): Bridge | undefined {
    return sharedOn(storage).amqTopicBridge;
  }

  get isJoined(): boolean {
    return this.#openSender !== undefined;
  }

  join(openSender: OpenSender): void {
    this.#openSender = openSender;
    this.#onJoined?.();
  }

  /** Undefined until the AMQP broker has joined. */
  senderFor(principal: Principal): AmqpSender | undefined {
    return this.#openSender?.(principal);
  }
}

/** What this file adds to the services of a node's brokers. */
interface SharedBridge {
  amqTopicBridge?: Bridge;
}

function sharedOn(storage: StorageAdapter): SharedBridge {
  return servicesOf(storage).brokers;
}
