/**
 * A client that follows the specification: its connection, its session state, and the acknowledgements that it
 * withholds.
 */
import type { IConnectPacket, IPublishPacket, Packet } from 'mqtt-packet';
import type { Broker } from '../protocol.ts';
import { type Events, Link } from './link.ts';
import { type ArrivalContext, Observations } from './observations.ts';
import { type Connect, type Hold, isWorker } from './steps.ts';

/** What the clients of a scenario share. */
export interface ScenarioContext {
  readonly broker: Broker;
  readonly events: Events;
  step: number;
  /** Payloads that a client may or may not get. They are acknowledged and not recorded. */
  readonly optional: Set<string>;
}

/** A delivery that the client has not answered yet. */
interface WithheldAck {
  readonly payload?: string;
  answer(): void;
}

export class Client {
  readonly name: string;
  readonly observations: Observations;
  /** The topic filters that the client's session is subscribed to, with their QoS. */
  readonly filters = new Map<string, number>();
  /**
   * `seen` holds every payload that the client has received; `accepted` holds each one that it has acknowledged as a
   * new message.
   */
  readonly seen = new Set<string>();
  readonly accepted: string[] = [];
  link: Link | undefined;
  options: Omit<Connect, 'client'> | undefined;
  doing: ArrivalContext['doing'];
  holds: Hold['answersTo'] | undefined;
  withheld: WithheldAck[] = [];
  readonly #context: ScenarioContext;
  /**
   * `#received` holds the QoS 2 packet ids that the broker has not released; `#awaitedReleases` holds those for which a
   * PUBREC was sent on this connection.
   */
  readonly #received = new Set<number>();
  readonly #awaitedReleases = new Set<number>();
  /** The packet ids of messages that are not recorded. Their PUBCOMP is never withheld. */
  readonly #ignored = new Set<number>();
  readonly #aliases = new Map<number, string>();
  #lastMarker = 0;
  #lastId = 0;
  #hasAnswered = false;

  constructor(name: string, context: ScenarioContext) {
    this.name = name;
    this.#context = context;
    this.observations = new Observations(context.broker.isOriginal);
  }

  get isStalled(): boolean {
    return this.withheld.length >= (this.options?.receiveMaximum ?? Number.POSITIVE_INFINITY);
  }

  nextId(): number {
    return ++this.#lastId;
  }

  /** @returns whether the session was present */
  async connect(packet: IConnectPacket): Promise<boolean> {
    const { broker, events } = this.#context;
    this.detach();
    const link: Link = new Link(broker.port(), packet.protocolVersion ?? 4, events, (delivery) => {
      if (this.link === link) this.#onDelivery(link, delivery);
    });
    this.link = link;
    const { sessionPresent, reasonCode, returnCode } = await link.request(packet, 'connack');
    if (reasonCode || returnCode) throw new Error(`CONNECT was refused with ${reasonCode ?? returnCode}`);
    if (sessionPresent) return true;
    this.filters.clear();
    this.#received.clear();
    this.observations.newSession();
    const subscriptions = [{ topic: markerName(broker), qos: 0 as const }];
    await link.request({ cmd: 'subscribe', messageId: this.nextId(), subscriptions }, 'suback');
    return false;
  }

  /** Stops reading from the current connection. */
  detach(): void {
    this.link = undefined;
    this.withheld = [];
    this.#awaitedReleases.clear();
    this.#aliases.clear();
  }

  release(): void {
    this.holds = undefined;
    for (const { answer } of this.withheld.splice(0)) answer();
  }

  /**
   * Resolves when the client has received everything that the broker can send before the marker, and the broker has
   * read its acknowledgements.
   */
  async settle(marker: number): Promise<void> {
    const { link, name } = this;
    if (link === undefined) return;
    await link.until(`the marker at ${name}`, () => this.#lastMarker >= marker || this.isStalled);
    while (this.#hasAnswered) {
      await link.until(`a PUBREL at ${name}`, () => this.#awaitedReleases.size === 0);
      this.#hasAnswered = false;
      await link.request({ cmd: 'pingreq' }, 'pingresp');
    }
  }

  #onDelivery(link: Link, packet: Packet): void {
    if (packet.cmd === 'publish') this.#onPublish(link, packet);
    else this.#onRelease(link, packet.messageId ?? 0);
  }

  #onPublish(link: Link, packet: IPublishPacket): void {
    const { broker, step, optional } = this.#context;
    const { qos, messageId = 0 } = packet;
    const name = this.#nameOf(packet);
    if (name === markerName(broker)) {
      this.#lastMarker = Number(packet.payload);
      return;
    }
    const topic = name.slice(broker.prefix.length + 1);
    const payload = packet.payload.toString();
    const isKnownId = qos === 2 && this.#received.has(messageId);
    // mosquitto 2.0.11 sends retained messages to a shared subscription, against section 4.8.2
    const isSharedRetained = broker.isOriginal && packet.retain && isWorker(this.name);
    // a session may or may not keep a QoS 0 message published between two connections
    const isOwnWill = qos === 0 && this.doing === 'connect' && payload.startsWith(`will-${this.name}`);
    // empty messages cannot be told apart; their effect on retained messages is what counts
    const isIgnored = isSharedRetained || isOwnWill || payload === '' || optional.has(payload);
    const moment = { step, doing: this.doing, qosLevels: [...this.filters.values()] };
    const delivery = isIgnored ? undefined : this.observations.received({ ...packet, topic }, moment, isKnownId);
    this.seen.add(payload);
    if (qos === 0) return;
    if (qos === 2) this.#received.add(messageId);
    if (qos === 2 && isIgnored) this.#ignored.add(messageId);
    const answer = (): void => {
      if (delivery !== undefined && !(isKnownId && delivery.isAcknowledged)) this.accepted.push(payload);
      if (delivery !== undefined) delivery.isAcknowledged = true;
      if (qos === 2) this.#awaitedReleases.add(messageId);
      this.#answer(link, { cmd: qos === 1 ? 'puback' : 'pubrec', messageId });
    };
    if (this.isStalled) this.observations.event(step, `${payload} exceeds the receive maximum`);
    // a message that only one of the two runs receives must not fill the receive window
    if (this.holds === 'publish' && delivery?.isAcknowledged === false) this.withheld.push({ payload, answer });
    else answer();
  }

  #onRelease(link: Link, messageId: number): void {
    if (!this.#awaitedReleases.delete(messageId)) this.observations.redelivered(this.#context.step, 'PUBREL');
    this.#received.delete(messageId);
    const answer = (): void => this.#answer(link, { cmd: 'pubcomp', messageId });
    if (!this.#ignored.delete(messageId) && this.holds === 'pubrel') this.withheld.push({ answer });
    else answer();
  }

  #answer(link: Link, packet: Packet): void {
    this.#hasAnswered = true;
    link.send(packet);
  }

  #nameOf({ topic, properties }: IPublishPacket): string {
    const alias = properties?.topicAlias;
    if (alias === undefined) return topic;
    if (topic !== '') this.#aliases.set(alias, topic);
    return this.#aliases.get(alias) ?? 'an unknown alias';
  }
}

/**
 * The topic for the marker messages that the player publishes after each step. No filter of a scenario matches it, and
 * it is in the same shard as the scenario's topics.
 */
export function markerName({ prefix }: Broker): string {
  return `${prefix}marker/all`;
}
