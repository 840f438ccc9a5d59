/**
 * The I/O layer around one session. It decodes and encodes packets, and forwards the session's requests to the rest of
 * the broker.
 */
import type { Duplex } from 'node:stream';
import {
  ANONYMOUS,
  type ClientLog,
  type Deadline,
  type GroupSeat,
  inTime,
  type Message,
  PacketRoom,
  type Peer,
  type Place,
  TurnBudget,
} from '@robustmq/broker-common';
import { ClientSocket } from '@robustmq/broker-common/internal';
import {
  type ConnectedClient,
  isStorageError,
  type Principal,
  type QuotaMeter,
  RobustError,
  type Shard,
  type StorageError,
  sleep,
} from '@robustmq/core';
import { Framer } from './codec/framer.ts';
import type { Version } from './codec/packet/connect.ts';
import { decodePacket, type Outgoing, writePacket } from './codec/packet/packet.ts';
import { REASON } from './codec/reason-codes.ts';
import { isDelayedName } from './delayed.ts';
import { ConnectRefused } from './errors.ts';
import { onOpened } from './handlers/connect.ts';
import { handle } from './handlers/handle.ts';
import { onStored } from './handlers/publish.ts';
import { onSubscribed } from './handlers/subscribe.ts';
import { onUnsubscribed } from './handlers/unsubscribe.ts';
import type { Sender } from './publishing.ts';
import { publishReason } from './reasons.ts';
import type { MqttServices } from './services.ts';
import { CleanSession } from './session/clean-session.ts';
import { foundSession, PersistentSession } from './session/persistent-session.ts';
import type { SessionChange, SessionEnd, SessionPort, SessionRequest, SubscriptionRequest } from './session/port.ts';
import { maySubscribe } from './session/read-rights.ts';
import type { Positions } from './session/records.ts';
import { FAILURE, Session } from './session/session.ts';
import { storedWill, willMessage } from './session/will.ts';
import { Subscriber } from './subscriber.ts';
import { SysTopics } from './sys-topics.ts';

/** Deliveries stop while more than this waits for the socket. */
const SOFT_BACKLOG_BYTES = 262_144;
/**
 * Reading stops while more than this many bytes of replies wait for the socket. Deliveries do not count, because a
 * client on a slow link must still be read.
 */
const HARD_BACKLOG_BYTES = 1_048_576;
/** How long a peer may take to disconnect after we have closed our side. */
const LINGER_MS = 2000;
/** How long the remaining packets of a disconnected peer may wait for storage. */
const LAST_PACKETS_MS = 30_000;
/** Maximum QoS 2 messages from one client that are being stored at once. */
const MAX_RECEIVING = 100;
const RETRY_MS = 20;
/** How long a SUBSCRIBE waits for the client's earlier messages to be stored. */
const OWN_MESSAGES_MS = 5000;
export const TAKEN_OVER = 'another connection uses this client id';

export class Connection implements SessionPort, Deadline {
  readonly session: Session;
  readonly #services: MqttServices;
  readonly #log: ClientLog;
  readonly #peer: Peer;
  /** Set once its CONNECT is authenticated. */
  #principal: Principal | undefined;
  #meter: QuotaMeter | undefined;
  readonly #since: number;
  readonly #socket: ClientSocket;
  readonly #framer: Framer;
  readonly #subscriber: Subscriber;
  readonly #reservation: PacketRoom;
  #budget: TurnBudget | undefined;
  /** Set if the session outlives this connection. */
  #persistent: PersistentSession | undefined;
  /** Set in a cluster if the session ends with this connection. */
  #clean: CleanSession | undefined;
  /** QoS 2 messages that are being stored for the persistent session. */
  #receiving = 0;
  #wakeReceiving: (() => void) | undefined;
  /** The shards that it has published to since its last SUBSCRIBE. */
  #shards: Set<Shard> | undefined;
  #idleDeadline: number;
  /** When its token expires. */
  #validUntil = Number.POSITIVE_INFINITY;
  /** A packet is waiting for storage or memory, so later packets are not processed. */
  #blocked = false;
  #held = false;
  /** Received data is waiting for the next event loop iteration. */
  #isYielding = false;
  /** Bytes of packets other than PUBLISH that were written since the socket last kept up. */
  #replyBytes = 0;
  #ended = false;
  /** Set while the peer has disconnected but its last packets are still being processed. */
  #hangUp: { readonly finish: () => void; readonly dueAt: number } | undefined;

  constructor(stream: Duplex, services: MqttServices, log: ClientLog, peer: Peer) {
    const { settings, clock } = services;
    this.#services = services;
    this.#log = log;
    this.#peer = peer;
    this.#since = clock.monotonic();
    this.#socket = new ClientSocket(stream);
    this.#framer = new Framer(settings.maxPacketBytes);
    this.session = new Session(settings, this, clock);
    this.#subscriber = new Subscriber(this.session, services);
    this.#reservation = new PacketRoom(services.memory, clock);
    this.#idleDeadline = clock.monotonic() + settings.connectTimeoutMs;
    services.sweep.add(this);
    stream.on('data', (chunk: Buffer) => this.#onData(chunk));
    stream.on('drain', () => this.#onDrain());
    stream.on('end', () =>
      services.leaving.run(() => this.#afterLastPacket(() => this.session.lost('the client hung up'))),
    );
    stream.on('error', () => {}); // 'close' follows
    stream.on('close', () => services.leaving.run(() => this.#afterLastPacket(() => this.#onClose())));
  }

  get #address(): string {
    return `${this.#peer.host}:${this.#peer.port}`;
  }

  /** The monotonic time at which silence, or a stalled packet, closes the connection. */
  get dueAt(): number {
    return Math.min(this.#hangUp?.dueAt ?? this.#idleDeadline, this.#reservation.dueAt, this.#validUntil);
  }

  /** Bytes held for this client. */
  get backlog(): number {
    return this.#socket.backlog + this.session.queuedBytes;
  }

  /** Called by the deadline sweep. */
  expired(): void {
    if (this.#ended) this.#socket.destroy();
    else if (this.#hangUp !== undefined) this.#finishHangUp();
    else if (this.#validUntil <= this.#services.clock.monotonic()) this.#kickInvalidLogin();
    else if (this.#reservation.dueAt <= this.#services.clock.monotonic())
      this.session.kick(REASON.implementationSpecific, 'a large packet did not arrive in time');
    else if (this.#blocked || this.#held || this.#isYielding)
      this.#connected(); // the client may have sent data while we were not reading
    else if (this.session.connected)
      this.session.kick(REASON.keepAliveTimeout, 'nothing received for 1.5 keep alive intervals');
    else this.session.lost('no CONNECT in time');
  }

  send(packet: Outgoing, version: Version | undefined = this.session.version): void {
    const { packets, messages, bytes } = this.#services.traffic;
    const bytesOut = writePacket(this.#socket.writer, packet, version ?? 4);
    bytes.sent.value += bytesOut;
    packets.sent.value++;
    if (packet.type === 'publish') {
      messages.sent.value++;
      const waitMs = this.#meter?.take({ bytesOut, messagesOut: 1 }) ?? 0;
      if (waitMs > 0) {
        this.session.writable(false);
        this.#services.clock.timer(waitMs, () => this.#onDrain());
      }
    }
    // Paho C reads only the first packet of a WebSocket message
    if (this.#peer.isWebSocket) this.#socket.writer.flushAsOne();
    if (this.#socket.backlog <= SOFT_BACKLOG_BYTES) this.#replyBytes = 0;
    else {
      this.session.writable(false);
      if (packet.type !== 'publish') this.#replyBytes += bytesOut;
    }
  }

  open(request: SessionRequest): void {
    const { clientId, user, password } = request;
    this.#log.clientId = clientId;
    const found = this.#services.identify({
      protocol: 'mqtt',
      clientId,
      host: this.#peer.host,
      ...(user !== undefined && { user }),
      ...(password !== undefined && { password }),
      ...(this.#peer.certificate !== undefined && { certificate: this.#peer.certificate }),
    });
    const opening =
      found instanceof Promise
        ? found.then((principal) => this.#enter(request, principal))
        : this.#enter(request, found);
    if (opening !== undefined) this.#block(opening);
  }

  messageExpired(): void {
    this.#services.feed.expired.value++;
  }

  publishDenied(topic: string): void {
    this.#services.traffic.denied.value++;
    this.#log.warn(
      { peer: this.#address, topic: topic.slice(0, 200) },
      'dropped a message that its client may not publish',
    );
  }

  authorize(operation: 'read' | 'write', name: string): boolean {
    return this.#principal !== undefined && this.#services.authorize(this.#principal, operation, name);
  }

  mayRead(name: string): boolean {
    return this.#principal !== undefined && this.#services.mayRead(this.#principal, name);
  }

  /** Undefined before its CONNECT. */
  describe(): ConnectedClient | undefined {
    const connectedMs = Math.round(this.#services.clock.monotonic() - this.#since);
    const user = this.#principal?.name;
    const { clientId } = this.session;
    if (user === undefined) return undefined;
    const subscriptions = this.#subscriber.describe();
    return { protocol: 'mqtt', clientId, user, peer: this.#address, connectedMs, subscriptions };
  }

  /** Rechecks permissions after users or rules have changed. */
  checkRights(): void {
    if (this.#principal !== undefined && !this.#services.isValid(this.#principal)) {
      this.#kickInvalidLogin();
      return;
    }
    for (const filter of this.#subscriber.readable())
      if (!this.authorize('read', filter)) {
        this.session.kick(REASON.notAuthorized, `it may no longer read ${filter.slice(0, 200)}`);
        return;
      }
  }

  #kickInvalidLogin(): void {
    this.session.kick(REASON.notAuthorized, 'its login is no longer valid');
  }

  newClientId(): string {
    return this.#services.newClientId();
  }

  publish(message: Message, token: number, packetId: number): void {
    const { publishing, sys } = this.#services;
    if (SysTopics.isIn(message.topic)) {
      sys.publish(message);
      if (token !== 0) onStored(this.session, token, REASON.success);
      return;
    }
    if (message.qos === 2 && this.#persistent !== undefined) {
      this.#block(this.#receive(this.#persistent, message, token, packetId));
      return;
    }
    const waiting = publishing.publish(message, this.#sender, this, token);
    if (waiting !== undefined) this.#block(waiting);
  }

  get #sender(): Sender {
    this.#shards ??= new Set();
    return { principal: this.#principal, note: this.session.publisherNote, shards: this.#shards };
  }

  get hasEnded(): boolean {
    return this.#ended;
  }

  /** Called by the publisher once per token. For QoS 0 it is called only if the message is refused. */
  published(token: number, error: StorageError | undefined, topic: string): void {
    this.#settled(token, error, topic, error === undefined ? this.#successOf(topic) : 0);
  }

  subscribe(packetId: number, requests: readonly (SubscriptionRequest | undefined)[], codes: readonly number[]): void {
    this.#block(this.#subscribe(packetId, requests, codes));
  }

  unsubscribe(packetId: number, filters: readonly string[]): void {
    const codes = filters.map((filter) =>
      this.#subscriber.unsubscribe(filter) ? REASON.success : REASON.noSubscriptionExisted,
    );
    if (this.#persistent === undefined) onUnsubscribed(this.session, packetId, codes);
    else
      this.#block(this.#persistent.subscribed([], filters).then(() => onUnsubscribed(this.session, packetId, codes)));
  }

  remember(change: SessionChange, then: () => void): void {
    if (this.#persistent === undefined) then();
    else this.#persistent.remember(change, then);
  }

  reject(group: GroupSeat, place: Place, then: () => void): void {
    this.#subscriber.reject(group, place, then);
  }

  drained(): void {
    this.#persistent?.moved();
    this.#subscriber.pump();
  }

  close(end: SessionEnd): void {
    if (this.#ended) return;
    const { will, why, isGraceful: isGoodbye } = end;
    this.#ended = true;
    const { wills, sessions, clock } = this.#services;
    const fields = { peer: this.#address, why };
    if (isGoodbye) this.#log.debug(fields, 'an MQTT client has left');
    else this.#log.ended(fields, 'an MQTT connection has ended');
    const awayMs = this.#persistent === undefined ? 0 : end.expiry * 1000;
    this.#persistent?.leave(end);
    if (awayMs > 0) this.#services.feed.hold(this.#subscriber.inbox, awayMs);
    this.#subscriber.leave(awayMs);
    this.#reservation.close();
    this.#wakeReceiving?.();
    this.#services.detach(this.session.clientId, this);
    if (will !== undefined && this.#persistent === undefined && this.authorize('write', will.message.topic))
      sessions.cleanups.add(this.session.clientId, wills.publish(willMessage(will, clock), this.#principal));
    this.#clean?.leave();
    this.#socket.end();
    this.#idleDeadline = clock.monotonic() + LINGER_MS;
    this.#validUntil = Number.POSITIVE_INFINITY;
    this.#finishHangUp();
  }

  /** Stops accepting packets. Those already received are still acknowledged. */
  hold(): void {
    this.#held = true;
    this.#setFlow();
  }

  /** Closes immediately, without notifying the client. Used at node shutdown. */
  destroy(): void {
    this.session.lost('the node stops');
    this.#socket.destroy();
  }

  /** @throws ConnectRefused */
  #enter(request: SessionRequest, principal: Principal | undefined): Promise<void> | undefined {
    const { clientId, user, will } = request;
    if (this.#ended) return undefined;
    const { version = 4 } = this.session;
    if (principal === undefined)
      throw user === undefined
        ? new ConnectRefused(version, REASON.notAuthorized, 5, 'it sent no credentials')
        : new ConnectRefused(version, REASON.badUserNameOrPassword, 4, 'wrong user name or password');
    this.#principal = principal;
    const { clock } = this.#services;
    if (principal.until !== undefined) this.#validUntil = clock.monotonic() + principal.until - clock.wall();
    this.#meter = this.#services.meter(principal, clientId);
    if (will !== undefined && !this.authorize('write', will.message.topic))
      throw new ConnectRefused(version, REASON.notAuthorized, 5, 'it may not publish its will');
    this.#services.attach(clientId, this);
    const earlierWill = this.#services.sessions.cleanups.wait(clientId);
    if (earlierWill === undefined) return this.#start(request, principal);
    return earlierWill.then(() => (this.#ended ? undefined : this.#start(request, principal)));
  }

  #start(request: SessionRequest, principal: Principal): Promise<void> | undefined {
    // if no session has ever been stored, there is none to resume or end
    if (request.expiry > 0 || this.#services.sessions.isUsed) return this.#open(request, principal);
    onOpened(this.session, undefined);
    this.#connected();
    return undefined;
  }

  async #open({ clientId, cleanStart, expiry, will }: SessionRequest, principal: Principal): Promise<void> {
    const { sessions, storage } = this.#services;
    // a certificate or a token for the name anonymous comes with a role
    const user = principal.name === ANONYMOUS.name && principal.role === undefined ? null : principal.name;
    const isReadmitted = user !== null && this.#services.isDeleted(user);
    const { found, isStored, way, confirmed } = await sessions
      .connect(
        { client: clientId, cleanStart, expiry, user, isReadmitted, will: will && storedWill(will, principal) },
        (hasWill) => this.#takenOver(hasWill),
      )
      .catch((error: unknown) => {
        // the other connection may be an earlier, dead one of the same client, and MQTT.js never reconnects after a
        // refusal
        if (isStorageError(error, 'FENCED')) this.session.lost('another connection has taken its client id');
        this.#log.warn({ peer: this.#address, err: error }, 'a session cannot be opened now');
        const { version = 4 } = this.session;
        throw new ConnectRefused(version, REASON.serverUnavailable, 3, 'its session cannot be opened now');
      });
    // rules may have changed, and a session without an owner can be resumed by any user
    const left = found && { ...found, filters: found.filters.filter(({ filter }) => maySubscribe(this, filter)) };
    this.#subscriber.resumeFrom = left ?? { next: [], sent: [] };
    const own = {
      host: sessions,
      way,
      client: clientId,
      failed: (failure: RobustError) => this.#lostSession(failure),
    };
    if (isStored) {
      const standing = (isLeaving?: boolean): Positions => this.#subscriber.standing(isLeaving);
      this.#persistent = new PersistentSession({ ...own, standing });
      if (this.#ended) this.#persistent.leave({ expiry, will: undefined, why: '', isGraceful: false });
    } else if (sessions.isCluster) {
      this.#clean = new CleanSession(own);
      if (this.#ended) this.#clean.leave();
    }
    onOpened(this.session, found && foundSession(found, storage));
    this.#connected();
    if (left === undefined) this.#subscriber.resumeFrom = undefined;
    else if (!this.#ended) await this.#subscriber.resume(left);
    await confirmed;
  }

  /**
   * Handles a QoS 2 message of a persistent session, whose packet id is stored with it. Resolves when the next packet
   * may be processed. That is before the message is stored, so that several can share a transaction.
   */
  async #receive(persistent: PersistentSession, message: Message, token: number, packetId: number): Promise<void> {
    const settled = (refusal: RobustError | undefined): void => {
      this.#receiving--;
      this.#wakeReceiving?.();
      this.#settled(token, refusal, message.topic, REASON.success);
    };
    const to = { answered: settled, failed: (failure: RobustError) => this.#lostSession(failure) };
    this.#receiving++;
    try {
      const publish = await this.#services.publishing.prepare(message, this.#sender);
      for (;;)
        try {
          persistent.receive(packetId, publish, to);
          break;
        } catch (error) {
          if (!isStorageError(error, 'BACKPRESSURE')) throw error;
          await sleep({ clock: this.#services.clock }, RETRY_MS);
        }
    } catch (error) {
      if (isStorageError(error)) settled(error);
      else if (error instanceof RobustError) this.#lostSession(error);
      else throw error;
    }
    await this.#receivingBelow(MAX_RECEIVING);
  }

  async #receivingBelow(count: number): Promise<void> {
    while (this.#receiving >= count && !this.#ended)
      await new Promise<void>((resolve) => {
        this.#wakeReceiving = resolve;
      });
  }

  #takenOver(hasWill: boolean): void {
    if (!hasWill) this.session.client.will = undefined;
    this.session.kick(REASON.sessionTakenOver, TAKEN_OVER);
  }

  #lostSession(failure: RobustError): void {
    if (isStorageError(failure, 'FENCED')) this.#takenOver(false);
    else this.session.kick(REASON.serverBusy, `its session cannot be stored: ${failure.message}`);
  }

  /** Called when a message is stored or refused. A refusal is logged, since not every client can be told the reason. */
  #settled(token: number, refusal: RobustError | undefined, topic: string, success: number): void {
    const reason = refusal === undefined ? success : publishReason(refusal);
    if (reason === REASON.notAuthorized) this.#services.traffic.denied.value++;
    if (refusal !== undefined)
      this.#log.warn(
        { peer: this.#address, topic: topic.slice(0, 200), why: refusal.message },
        'a message was refused',
      );
    if (token === 0) return;
    try {
      onStored(this.session, token, reason);
    } catch (bug) {
      this.#failed(bug);
    }
  }

  async #subscribe(
    packetId: number,
    requests: readonly (SubscriptionRequest | undefined)[],
    codes: readonly number[],
  ): Promise<void> {
    if (this.#shards !== undefined) {
      const { publishing, clock } = this.#services;
      const stored = Promise.all([publishing.settled(this.#shards), this.#receivingBelow(1)]);
      this.#shards = undefined;
      await inTime(clock, OWN_MESSAGES_MS, stored);
      if (this.#ended) return;
    }
    const answers = await this.#subscriber.subscribe(requests, codes);
    const granted = requests.flatMap((request, at) =>
      request === undefined || (answers[at] ?? FAILURE) >= FAILURE ? [] : [request],
    );
    if (this.#persistent !== undefined && granted.length > 0)
      await this.#persistent.subscribed(this.#subscriber.stored(granted), []);
    onSubscribed(this.session, packetId, answers);
    this.#subscriber.sendRetained();
  }

  /** MQTT 5 has a reason code for a message without matching subscribers. */
  #successOf(topic: string): number {
    const { feed, sessions, publishing } = this.#services;
    // there may be subscribers on other nodes or in AMQP
    if (this.session.version !== 5 || sessions.isCluster || publishing.isBridged || feed.hasSubscriber(topic))
      return REASON.success;
    return isDelayedName(topic) ? REASON.success : REASON.noMatchingSubscribers;
  }

  #onData(chunk: Buffer): void {
    if (this.#ended) return;
    const { clock, traffic } = this.#services;
    traffic.bytes.received.value += chunk.length;
    if (this.session.connected) this.#idleDeadline = clock.monotonic() + this.session.silenceMs;
    this.#framer.push(chunk);
    if (this.#services.reading.run(this.#resume, chunk.length)) return;
    this.#isYielding = true;
    this.#setFlow();
  }

  readonly #resume = (): void => {
    this.#isYielding = false;
    if (!this.#ended) this.#read();
  };

  /** Processes packets until the input is used up or one has to wait. */
  #read(): void {
    const { session } = this;
    const { packets, messages } = this.#services.traffic;
    try {
      while (!this.#blocked && !this.#held && !session.closed) {
        const body = this.#framer.next();
        if (body === undefined) {
          this.#reserveMemory();
          break;
        }
        this.#reservation.leave();
        const packet = decodePacket(this.#framer.firstByte, body, session.version);
        packets.received.value++;
        if (packet.type === 'publish') messages.received.value++;
        handle(session, packet);
        if (packet.type === 'publish') this.#slowDown(this.#meter?.take({ bytesIn: body.length, messagesIn: 1 }) ?? 0);
      }
    } catch (error) {
      this.#failed(error);
    }
    if (this.#hangUp !== undefined && !this.#hasPackets) this.#finishHangUp();
    this.#setFlow();
  }

  /** Delays the next packets of a client that is over its quota. */
  #slowDown(waitMs: number): void {
    if (waitMs > 0 && !this.#blocked) this.#block(sleep({ clock: this.#services.clock }, waitMs));
  }

  /** Reserves memory for the partly received packet. */
  #reserveMemory(): void {
    const waiting = this.#framer.expected > 0 ? this.#reservation.enter(this.#framer.expected) : undefined;
    if (waiting !== undefined) this.#block(waiting);
  }

  #connected(): void {
    if (!this.session.connected) return;
    this.#framer.onlyConnect = false;
    this.#idleDeadline = this.#services.clock.monotonic() + this.session.silenceMs;
  }

  #failed(error: unknown): void {
    try {
      this.session.failed(error);
    } catch (bug) {
      this.#services.logger.error({ err: bug }, 'closing an MQTT connection because of an internal broker error');
      this.session.kick(REASON.unspecifiedError, 'an error in the broker');
    }
  }

  #block(until: Promise<void>): void {
    this.#blocked = true;
    until.then(
      () => this.#unblock(),
      (error: unknown) => {
        this.#failed(error);
        this.#unblock();
      },
    );
  }

  #unblock(): void {
    this.#blocked = false;
    if (this.#ended) return;
    // the wait may have ended within the same event loop iteration
    this.#budget ??= new TurnBudget(this.#services.clock);
    const turn = this.#framer.hasUnread ? this.#budget.betweenRequests() : undefined;
    if (turn === undefined) this.#read();
    else this.#block(turn);
  }

  #onDrain(): void {
    if (this.#ended) return;
    this.session.writable(true);
    this.#setFlow();
  }

  /** Reads the socket only while its packets can be processed. */
  #setFlow(): void {
    if (this.#ended) return;
    const hasReplyBacklog = Math.min(this.#replyBytes, this.#socket.backlog) > HARD_BACKLOG_BYTES;
    const pause = this.#blocked || this.#held || this.#isYielding || hasReplyBacklog;
    // the pause does not count as the client's silence
    if (this.#socket.setPaused(pause) && !pause) this.#connected();
  }

  /**
   * Node reports the end of a socket even while it is paused. Packets received before that are processed first:
   * messages, and a DISCONNECT that cancels the will.
   */
  #afterLastPacket(finish: () => void): void {
    this.#hangUp = { finish, dueAt: this.#services.clock.monotonic() + LAST_PACKETS_MS };
    if (this.#hasPackets) this.session.writable(false);
    else this.#finishHangUp();
  }

  /** A lone CONNECT or a partial packet is not worth waiting for. */
  get #hasPackets(): boolean {
    if (this.#ended || !(this.#blocked || this.#isYielding)) return false;
    return this.#framer.hasUnread || (this.session.connected && this.#framer.expected === 0);
  }

  #finishHangUp(): void {
    const hangUp = this.#hangUp;
    this.#hangUp = undefined;
    hangUp?.finish();
  }

  #onClose(): void {
    this.session.lost('the connection broke');
    this.#services.sweep.delete(this);
    this.#services.closed(this);
  }
}
