import type { Message } from '@robustmq/broker-common/internal/mqtt';
import { VirtualClock } from '@robustmq/core/internal/testing';
import type { Connect, Version } from '../../src/codec/packet/connect.ts';
import type { Incoming, Outgoing } from '../../src/codec/packet/packet.ts';
import type { Publish } from '../../src/codec/packet/publish.ts';
import type { Properties } from '../../src/codec/properties.ts';
import type { Delivery } from '../../src/fanout/subscription.ts';
import { onOpened } from '../../src/handlers/connect.ts';
import { handle } from '../../src/handlers/handle.ts';
import { onSubscribed } from '../../src/handlers/subscribe.ts';
import type {
  FoundSession,
  SessionChange,
  SessionEnd,
  SessionPort,
  SessionRequest,
  SubscriptionRequest,
} from '../../src/session/port.ts';
import { Session, type SessionLimits } from '../../src/session/session.ts';

const LIMITS: SessionLimits = {
  receiveMaximum: 20,
  topicAliasMaximum: 10,
  maxPacketBytes: 2_000_000,
  maxInflight: 4,
  maxQueuedBytes: 4000,
  maxQueuedMessages: 5,
  maxSessionExpiryMs: 3_600_000,
  maxKeepAliveMs: 0,
};

/**
 * Runs a session and records a transcript. A line starts with `>` for a packet from the client, `<` for a packet to the
 * client, and `=` for a call to the rest of the broker.
 */
export class Transcript implements SessionPort {
  readonly clock = new VirtualClock();
  readonly session: Session;
  /** The denied operations and names, such as `write secret`. */
  forbidden = new Set<string>();
  /** The stored session that the client resumes. */
  found: FoundSession | undefined;
  #lines: string[] = [];
  #ids = 0;

  constructor(limits: Partial<SessionLimits> = {}) {
    this.session = new Session({ ...LIMITS, ...limits }, this, this.clock);
  }

  /** Returns the transcript lines since the last call. */
  takeLines(): string[] {
    return this.#lines.splice(0);
  }

  receive(packet: Incoming): this {
    this.#lines.push(`> ${show(packet)}`);
    try {
      handle(this.session, packet);
    } catch (error) {
      this.session.failed(error);
    }
    return this;
  }

  connect(version: Version, more: Partial<Connect> = {}): this {
    this.receive({
      type: 'connect',
      version,
      cleanStart: true,
      keepAlive: 60,
      clientId: 'c',
      will: undefined,
      username: undefined,
      password: undefined,
      properties: {},
      ...more,
    });
    return this;
  }

  clientPublishes(topic: string, qos: 0 | 1 | 2, packetId = 0, more: Partial<Publish> = {}): this {
    const payload = new Uint8Array(0);
    return this.receive({
      type: 'publish',
      qos,
      dup: false,
      retain: false,
      topic,
      packetId,
      properties: {},
      payload,
      ...more,
    });
  }

  /** Delivers a message as the live feed would. Returns false, and delivers nothing, if the session has no capacity. */
  feed(topic: string, qos: 0 | 1 | 2, more: Partial<Delivery> = {}, size = 1, properties = {}): boolean {
    if (!this.session.hasRoom()) return false;
    const message: Message = {
      topic,
      payload: new Uint8Array(size),
      qos: 2,
      retain: false,
      timestamp: this.clock.wall(),
      properties,
    };
    // the session does not use the delivery's tail
    this.session.take({ message, qos, retain: false, identifiers: [], offset: 0, ...more } as unknown as Delivery);
    return true;
  }

  send(packet: Outgoing): void {
    this.#lines.push(`< ${show(packet)}`);
  }

  open({ clientId, expiry }: SessionRequest): void {
    this.#lines.push(`= open ${clientId}${expiry === 0 ? '' : ` for ${expiry} s`}`);
    onOpened(this.session, this.found);
  }

  authorize(operation: 'connect' | 'read' | 'write', name: string): boolean {
    return !this.forbidden.has(`${operation} ${name}`);
  }

  mayRead(name: string): boolean {
    return this.authorize('read', name);
  }

  mayReadEvents(): boolean {
    return true;
  }

  publishDenied(topic: string): void {
    this.#lines.push(`= denied ${topic}`);
  }

  publish(message: Message, token: number): void {
    this.#lines.push(`= publish ${message.topic} qos ${message.qos}${message.retain ? ' retain' : ''} token ${token}`);
  }

  subscribe(
    packetId: number,
    subscriptionRequests: readonly (SubscriptionRequest | undefined)[],
    codes: readonly number[],
  ): void {
    const wanted = subscriptionRequests.map((subscriptionRequest) => {
      if (subscriptionRequest === undefined) return '-';
      const { filter, qos, noLocal } = subscriptionRequest.subscription;
      return `${filter} qos ${qos}${noLocal ? ' not its own' : ''}${subscriptionRequest.group === undefined ? '' : ` group ${subscriptionRequest.group}`}`;
    });
    this.#lines.push(`= subscribe ${packetId} ${wanted.join(', ')}`);
    onSubscribed(this.session, packetId, codes);
  }

  remember(change: SessionChange, then: () => void): void {
    const packetId = change.type === 'sending' ? change.flight.packetId : change.packetId;
    this.#lines.push(`= remember ${change.type} ${packetId}`);
    then();
  }

  unsubscribe(packetId: number, filters: readonly string[]): void {
    this.#lines.push(`= unsubscribe ${packetId} ${filters.join(', ')}`);
  }

  drained(): void {
    this.#lines.push('= room');
  }

  newClientId(): string {
    return `made-${++this.#ids}`;
  }

  close({ will, why }: SessionEnd): void {
    this.#lines.push(`= close${will === undefined ? '' : ` will ${will.message.topic}`}: ${why}`);
  }
}

function show(packet: Incoming | Outgoing): string {
  switch (packet.type) {
    case 'connect':
      return `CONNECT ${packet.version} ${packet.clientId || '(no id)'}`;
    case 'connack':
      return `CONNACK ${hex(packet.code)}${properties(packet.properties)}`;
    case 'publish':
      return `PUBLISH ${packet.topic || '(alias)'} qos ${packet.qos}${packet.qos > 0 ? ` id ${packet.packetId}` : ''}${properties(packet.properties)}`;
    case 'puback':
    case 'pubrec':
    case 'pubrel':
    case 'pubcomp':
      return `${packet.type.toUpperCase()} ${packet.packetId} ${hex(packet.reason)}`;
    case 'suback':
    case 'unsuback':
      return `${packet.type.toUpperCase()} ${packet.packetId} ${packet.codes.map(hex).join(' ')}`;
    case 'disconnect':
      return `DISCONNECT ${hex(packet.reason)}`;
    case 'subscribe':
      return `SUBSCRIBE ${packet.packetId} ${packet.requests.map(({ filter, qos }) => `${filter} qos ${qos}`).join(', ')}`;
    default:
      return packet.type.toUpperCase();
  }
}

function hex(code: number): string {
  return code.toString(16).padStart(2, '0');
}

function properties(given: Properties): string {
  return Object.entries(given)
    .map(([name, value]) => ` ${name}=${value}`)
    .join('');
}
