import type { Duplex } from 'node:stream';
import type { Timer } from '@robustmq/core';
import type { Connack } from '../codec/packet/connack.ts';
import { REASON } from '../codec/reason-codes.ts';
import { FAILURE } from '../session/session.ts';
import { encodeConnect, encodeSubscribe, encodeUnsubscribe, reasonText, type ServerPacket } from './client-codec.ts';
import type { LocalClient } from './local-client.ts';
import { Relay, type RelayOptions } from './relay.ts';
import { RemoteLink } from './remote-link.ts';
import type { BridgeSettings } from './settings.ts';
import type { Filters } from './topic-rules.ts';

/** The longest wait for the CONNACK, and for each reply to a subscription. */
const REPLY_TIMEOUT_MS = 30_000;

export interface RemoteSessionOptions extends RelayOptions {
  readonly settings: BridgeSettings;
  readonly clientId: string;
  readonly maxPacketBytes: number;
  /** The subscriptions that the session at the other broker was last known to have. */
  readonly subscribed: Filters;
  /** Whether the session that the other broker has, if any, is certain to be the one with those subscriptions. */
  readonly isSubscribed: boolean;
  /** Called when messages begin to flow. `refused`: the filters that the other broker did not grant. */
  established(subscribed: Filters, refused: readonly string[]): void;
}

/** One connection to the other broker, from the CONNECT to its end. */
export class RemoteSession {
  /** Resolves to the reason when the connection has ended. */
  readonly ended: Promise<string>;
  #onEnded: ((why: string) => void) | undefined;
  readonly #options: RemoteSessionOptions;
  readonly #local: LocalClient;
  readonly #link: RemoteLink;
  #relay: Relay | undefined;
  #awaited: { readonly type: ServerPacket['type']; onReply(packet: ServerPacket): void } | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(stream: Duplex, local: LocalClient, options: RemoteSessionOptions) {
    const { settings, version, clientId } = options;
    this.#options = options;
    this.#local = local;
    this.ended = new Promise((resolve) => (this.#onEnded = resolve));
    this.#link = new RemoteLink(stream, options, {
      packet: (packet) => this.#onPacket(packet),
      unreadable: (head, reason, why) => this.#relay?.dropIncoming(head, reason, why),
      drained: () => this.#relay?.send(),
      lost: (why, isByPeer) => this.close(why, isByPeer),
    });
    const connect = encodeConnect({
      version,
      clientId,
      cleanStart: settings.cleanSession,
      sessionExpiry: settings.cleanSession ? 0 : Math.ceil(settings.remoteSessionExpiryMs / 1000),
      keepAlive: Math.ceil(settings.keepAliveMs / 1000),
      isBridge: version < 5 && settings.tryPrivate,
      username: settings.remoteUsername,
      password: settings.remotePassword,
    });
    this.#request(connect, 'connack', (connack) => this.#onConnack(connack));
  }

  /** Whether the local session took part. It must then be reopened, so that it sends its in-flight messages again. */
  get hasRelayed(): boolean {
    return this.#relay !== undefined;
  }

  get hasProgressed(): boolean {
    return this.#relay?.hasProgressed === true;
  }

  close(why: string, isByPeer = false): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#relay?.close(isByPeer);
    this.#link.close();
    this.#onEnded?.(why);
  }

  #onPacket(packet: ServerPacket): void {
    const awaited = this.#awaited;
    if (packet.type === awaited?.type) {
      this.#timer?.cancel();
      this.#awaited = undefined;
      awaited.onReply(packet);
    } else if (packet.type === 'disconnect') {
      const advice = packet.reason === REASON.sessionTakenOver ? '. Another client uses its remoteClientId' : '';
      this.close(`the other broker disconnected the bridge: ${reasonText(packet.reason)}${advice}`, true);
    } else if ('packetId' in packet) this.#relay?.fromRemote(packet);
  }

  #onConnack(connack: Connack): void {
    const { settings, rules } = this.#options;
    if (connack.code !== REASON.success) {
      this.close(`the other broker refused the connection: ${refusalText(connack.code, settings)}`);
      return;
    }
    const { serverKeepAlive = 0 } = connack.properties;
    this.#link.keepAlive(serverKeepAlive * 1000 || settings.keepAliveMs);
    const fail = (why: string): void => this.close(why);
    this.#relay = new Relay(this.#options, { local: this.#local, remote: this.#link, connack, fail });
    const obsolete = [...this.#options.subscribed.keys()].filter((filter) => !rules.in.filters.has(filter));
    if (obsolete.length === 0 || !connack.sessionPresent) this.#subscribe(connack);
    else {
      const unsubscribe = encodeUnsubscribe(this.#freePacketId(), obsolete, this.#options.version);
      this.#request(unsubscribe, 'unsuback', () => this.#subscribe(connack));
    }
  }

  #subscribe({ sessionPresent }: Connack): void {
    const { rules, subscribed, isSubscribed, version, established } = this.#options;
    // In MQTT 3.1.1, subscribing again would bring the retained messages again, and they may be older than ours.
    const isKept = (filter: string, qos: number): boolean =>
      version < 5 && sessionPresent && isSubscribed && subscribed.get(filter) === qos;
    const requested = new Map([...rules.in.filters].filter(([filter, qos]) => !isKept(filter, qos)));
    const finish = (codes: readonly number[]): void => {
      const refused = [...requested.keys()].filter((_, at) => (codes[at] ?? FAILURE) >= FAILURE);
      established(new Map([...rules.in.filters].filter(([filter]) => !refused.includes(filter))), refused);
      this.#relay?.start();
    };
    if (requested.size === 0) finish([]);
    else this.#request(encodeSubscribe(this.#freePacketId(), requested, version), 'suback', (ack) => finish(ack.codes));
  }

  #freePacketId(): number {
    let packetId = 65_535;
    while (this.#local.session.outbox.get(packetId) !== undefined) packetId--;
    return packetId;
  }

  #request<Type extends 'connack' | 'suback' | 'unsuback'>(
    packet: Uint8Array,
    type: Type,
    onReply: (reply: ServerPacket & { readonly type: Type }) => void,
  ): void {
    const { clock, settings } = this.#options;
    // a SUBACK may follow the backlog of the session, so it gets the whole time
    const timeoutMs = type === 'connack' ? Math.min(REPLY_TIMEOUT_MS, 3 * settings.keepAliveMs) : REPLY_TIMEOUT_MS;
    this.#link.write(packet);
    this.#awaited = { type, onReply };
    this.#timer = clock.timer(timeoutMs, () => this.close(`no ${type.toUpperCase()} within ${timeoutMs / 1000} s`));
  }
}

/** The MQTT 5 reasons for the return codes 1 to 5 of MQTT 3.1.1. */
const RETURN_CODES = [
  REASON.unsupportedVersion,
  REASON.clientIdInvalid,
  REASON.serverUnavailable,
  REASON.badUserNameOrPassword,
  REASON.notAuthorized,
];

function refusalText(code: number, { protocolVersion }: BridgeSettings): string {
  const reason = RETURN_CODES[code - 1] ?? code;
  const text = reasonText(reason);
  if (reason === REASON.unsupportedVersion)
    return `${text}. Set ${protocolVersion === 'mqttv50' ? 'protocolVersion: mqttv311' : 'tryPrivate: false'}`;
  if (reason === REASON.clientIdInvalid) return `${text}. Set remoteClientId`;
  const isLogin = reason === REASON.badUserNameOrPassword || reason === REASON.notAuthorized;
  return isLogin ? `${text}. Check remoteUsername and remotePassword` : text;
}
