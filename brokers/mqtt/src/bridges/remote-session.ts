import type { Duplex } from 'node:stream';
import type { Timer } from '@robustmq/core';
import { Backoff, Condition, errorMessage, sleep } from '@robustmq/core/internal/runtime';
import type { Connack } from '../codec/packet/connack.ts';
import { REASON } from '../codec/reason-codes.ts';
import { FAILURE } from '../session/session.ts';
import {
  encodeConnect,
  encodeSubscribe,
  encodeUnsubscribe,
  PINGREQ,
  reasonText,
  type ServerPacket,
} from './client-codec.ts';
import type { LocalClient } from './local-client.ts';
import { Relay, type RelayOptions } from './relay.ts';
import { RemoteLink } from './remote-link.ts';
import { RetainedLedger } from './retained-ledger.ts';
import { RetainedSync, type RetainedSyncOptions } from './retained-sync.ts';
import { type BridgeSettings, sessionExpiryOf } from './settings.ts';
import { inRequests, type SubscribeRequest, Subscriptions } from './subscriptions.ts';
import type { Filters } from './topic-rules.ts';

/** The longest wait for the CONNACK, and for each reply to a subscription. */
const REPLY_TIMEOUT_MS = 30_000;
/** Retries of held messages can end a connection every second. Retained messages are not exchanged that often. */
const RESYNC_MS = 60_000;
const FIRST_RESUBSCRIBE_MS = 1000;

export interface RemoteSessionOptions extends RelayOptions {
  readonly clientId: string;
  readonly maxPacketBytes: number;
  /** The subscriptions that the session at the other broker was last known to have. */
  readonly subscribed: Filters;
  /** Outlives connections. A new session at the other broker is not subscribed until its first SUBACK. */
  readonly session: { isSubscribed: boolean; hasAsked: boolean };
  /** The last connection's {@link RemoteSession.syncedAt}, if it ended only because of a refusal. */
  readonly syncedAt: number | undefined;
  /** Called when the other broker has accepted the connection. */
  accepted(connack: Connack): void;
  /** Called when messages begin to flow, and when more filters are granted. `refused`: those that are not. */
  established(subscribed: Filters, refused: readonly string[]): void;
}

/** One connection to the other broker, from the CONNECT to its end. */
export class RemoteSession {
  readonly #ended = Promise.withResolvers<string>();
  /** Resolves to the reason when the connection has ended. */
  readonly ended: Promise<string> = this.#ended.promise;
  /** The monotonic time at which the retained messages were last brought up to date. */
  syncedAt: number | undefined;
  readonly #options: RemoteSessionOptions;
  readonly #local: LocalClient;
  readonly #link: RemoteLink;
  readonly #subscriptions: Subscriptions;
  #hasIdentifiers = false;
  #relay: Relay | undefined;
  #awaited: { readonly type: ServerPacket['type']; onReply(packet: ServerPacket): void } | undefined;
  #timer: Timer | undefined;
  readonly #closed = new AbortController();
  readonly #pinged = new Condition();

  constructor(stream: Duplex, local: LocalClient, options: RemoteSessionOptions) {
    const { settings, version, clientId } = options;
    this.#options = options;
    this.#local = local;
    this.#subscriptions = new Subscriptions(options.rules.in.filters, options.subscribed);
    this.#link = new RemoteLink(stream, options, {
      packet: (packet) => this.#onPacket(packet),
      unreadable: (head, reason, why) => this.#relay?.dropIncoming(head, reason, { why, isUnreadable: true }),
      drained: () => this.#relay?.send(),
      lost: (why, isByPeer) => this.close(why, isByPeer),
    });
    const connect = encodeConnect({
      version,
      clientId,
      cleanStart: settings.cleanSession,
      sessionExpiry: sessionExpiryOf(settings),
      keepAlive: Math.ceil(settings.keepAliveMs / 1000),
      isBridge: version < 5 && settings.tryPrivate,
      username: settings.remoteUsername,
      password: settings.remotePassword,
    });
    this.#request(connect, 'connack', (connack) => this.#onConnack(connack));
  }

  /** Set if the local session took part. That must then be reopened, so that it sends its in-flight messages again. */
  get relay(): Relay | undefined {
    return this.#relay;
  }

  close(why: string, isByPeer = false, reason?: number): void {
    if (this.#closed.signal.aborted) return;
    this.#closed.abort();
    this.#pinged.notifyAll();
    this.#timer?.cancel();
    this.#relay?.close(isByPeer, reason);
    this.#link.close();
    this.#ended.resolve(why);
  }

  #onPacket(packet: ServerPacket): void {
    const awaited = this.#awaited;
    if (packet.type === awaited?.type) {
      this.#timer?.cancel();
      this.#awaited = undefined;
      awaited.onReply(packet);
    } else if (packet.type === 'disconnect') {
      const advice = packet.reason === REASON.sessionTakenOver ? '. Another client uses its remoteClientId' : '';
      const why = `the other broker disconnected the bridge: ${reasonText(packet.reason)}${advice}`;
      this.close(why, true, packet.reason);
    } else if ('packetId' in packet) this.#relay?.fromRemote(packet);
    if (packet.type === 'pingresp') this.#pinged.notifyAll();
  }

  #onConnack(connack: Connack): void {
    const { settings } = this.#options;
    if (connack.code !== REASON.success) {
      this.close(`the other broker refused the connection: ${refusalText(connack.code, settings)}`);
      return;
    }
    this.#options.accepted(connack);
    const { serverKeepAlive = 0, subscriptionIdentifiersAvailable = 1 } = connack.properties;
    this.#hasIdentifiers = this.#options.version === 5 && subscriptionIdentifiersAvailable === 1;
    this.#link.keepAlive(serverKeepAlive * 1000 || settings.keepAliveMs);
    const fail = (why: string): void => this.close(why);
    if (!connack.sessionPresent) this.#options.session.isSubscribed = false;
    const { signal } = this.#closed;
    const ends = { local: this.#local, remote: this.#link, subscriptions: this.#subscriptions, connack, signal, fail };
    this.#relay = new Relay(this.#options, ends);
    this.#resume(this.#relay, connack).catch((error: unknown) => fail(errorMessage(error)));
  }

  async #resume(relay: Relay, connack: Connack): Promise<void> {
    const [{ subscribed, rules, version, session }, { signal }] = [this.#options, this.#closed];
    await relay.endInherited(() => this.#ping().then(() => signal.throwIfAborted()), session);
    signal.throwIfAborted();
    const obsolete = [...subscribed.keys()].filter((filter) => !rules.in.filters.has(filter));
    for (const filters of inRequests(connack.sessionPresent ? obsolete : [])) {
      const packet = encodeUnsubscribe(this.#freePacketId(), filters, version);
      await new Promise((resolve) => this.#request(packet, 'unsuback', resolve));
      signal.throwIfAborted();
    }
    this.#subscribe(connack);
  }

  #ping(): Promise<void> {
    this.#link.write(PINGREQ);
    return this.#pinged.wait();
  }

  #subscribe({ sessionPresent }: Connack): void {
    const { rules, subscribed, session, version, established } = this.#options;
    const isKept = (filter: string): boolean =>
      session.isSubscribed && subscribed.get(filter) === rules.in.filters.get(filter);
    // Retained messages are requested later if they may be known or older than ours. MQTT 3.1.1 always sends them.
    const requested = new Map([...rules.in.filters].filter(([filter]) => version === 5 || !isKept(filter)));
    const twoWay = rules.in.filtersMeeting(rules.out);
    const replayed = new Set(
      [...requested.keys()].filter((filter) => version < 5 || !(isKept(filter) || twoWay.has(filter))),
    );
    const finish = (refused: readonly string[]): void => {
      const granted = this.#granted(refused);
      session.isSubscribed = true;
      established(granted, refused);
      this.#relay?.start();
      void this.#syncRetained({ subscribed: granted, replayed, sessionPresent }).then(() => this.#resubscribe(refused));
    };
    this.#requestFilters(requested, finish, replayed);
  }

  /** Asks for refused subscriptions until they are granted. One request is open at a time, so it follows the sync. */
  async #resubscribe(refusedAtFirst: readonly string[]): Promise<void> {
    const { clock, rules, maxRetryMs, established } = this.#options;
    const { signal } = this.#closed;
    const backoff = new Backoff(Math.min(FIRST_RESUBSCRIBE_MS, maxRetryMs), maxRetryMs);
    for (let refused = refusedAtFirst; refused.length > 0;) {
      await sleep({ clock, signal }, backoff.next());
      if (signal.aborted) return;
      const requested = new Map([...rules.in.filters].filter(([filter]) => refused.includes(filter)));
      refused = await new Promise((resolve) => this.#requestFilters(requested, resolve));
      if (refused.length < requested.size && !signal.aborted) established(this.#granted(refused), refused);
    }
  }

  /** Without `replayed`, every filter brings its retained messages. */
  #requestFilters(filters: Filters, then: (refused: string[]) => void, replayed?: ReadonlySet<string>): void {
    const retained = (filter: string): 'always' | 'never' => (replayed?.has(filter) === false ? 'never' : 'always');
    const requests = this.#subscriptions.requests(filters, this.#hasIdentifiers);
    const refused: string[] = [];
    const send = ({ filters, identifier }: SubscribeRequest): void => {
      const packet = encodeSubscribe(this.#freePacketId(), filters, this.#options.version, retained, identifier);
      this.#request(packet, 'suback', ({ codes }) => {
        for (const [at, filter] of [...filters.keys()].entries())
          if ((codes[at] ?? FAILURE) >= FAILURE) refused.push(filter);
          else this.#subscriptions.granted(filter);
        next();
      });
    };
    const next = (): void => {
      const { done, value } = requests.next();
      if (done) then(refused);
      else send(value);
    };
    next();
  }

  #granted(refused: readonly string[]): Filters {
    return new Map([...this.#options.rules.in.filters].filter(([filter]) => !refused.includes(filter)));
  }

  async #syncRetained(session: Pick<RetainedSyncOptions, 'subscribed' | 'replayed' | 'sessionPresent'>): Promise<void> {
    const { clock, version, deadLetters, maxRetryMs, report } = this.#options;
    const { signal } = this.#closed;
    const relay = this.#relay;
    if (relay?.ledger === undefined) return;
    if (session.sessionPresent && session.replayed.size === 0) this.syncedAt = this.#options.syncedAt;
    const delayMs = (this.syncedAt ?? -Infinity) + RESYNC_MS - clock.monotonic();
    if (delayMs > 0) {
      relay.ledger = undefined;
      await sleep({ clock, signal }, delayMs);
      relay.ledger = new RetainedLedger(version);
    }
    const sync = new RetainedSync({
      ...this.#options,
      ...session,
      signal,
      relay,
      local: this.#local,
      ledger: relay.ledger,
      closes: (message) => deadLetters.closes(message),
      subscribe: (filters) => {
        signal.throwIfAborted();
        return new Promise((resolve) => this.#requestFilters(filters, () => resolve()));
      },
      ping: () => this.#ping(),
    });
    while (!signal.aborted)
      try {
        await sync.run();
        this.syncedAt = clock.monotonic();
        break;
      } catch (error) {
        if (!signal.aborted) report(`retained messages cannot be brought up to date now: ${errorMessage(error)}`);
        await sleep({ clock, signal }, maxRetryMs);
      }
    relay.ledger = undefined;
  }

  /** An id that outgoing messages will not reach soon. */
  #freePacketId(): number {
    const last = this.#relay?.lastPacketId ?? 0;
    let packetId = last < 49_152 ? 65_535 : 32_768;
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
