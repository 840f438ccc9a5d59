/** The protocol state of one connection: frames in, methods out. It has no direct access to the socket or timers. */
import { TimeBudget } from '@robustmq/broker-common/internal/net';
import { RobustError } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { MAX_LOGIN_FRAME_BYTES } from '../limits.ts';
import type { HostSession } from '../model/port.ts';
import type { AmqpServices } from '../services.ts';
import { Channels } from './channels.ts';
import {
  type Client,
  logIn,
  negotiate,
  proposedTuning,
  start,
  type Tuning,
  updateSecret,
} from './classes/connection.ts';
import { closeFields } from './closing.ts';
import { FRAME } from './codec/frame.ts';
import { type Method, type MethodName, readMethod } from './codec/method.ts';
import type { Reader } from './codec/reader.ts';
import { CommandAssembler } from './commands.ts';
import type { Transport } from './transport.ts';

export type SessionServices = Pick<
  AmqpServices,
  'settings' | 'hosts' | 'clusterId' | 'clock' | 'random' | 'identify' | 'uncommitted'
>;

/** Limit on the queued commands of busy channels. Above it, no frame is read. */
const MAX_WAITING_BYTES = 262_144;

export class Session {
  /**
   * In the first three states, the name is the method expected next from the client. `closing`: we have sent
   * `connection.close`. `closed`: nothing more will be sent.
   */
  state: 'start-ok' | 'tune-ok' | 'open' | 'running' | 'closing' | 'closed' = 'start-ok';
  /** We have sent `connection.close-ok`, so it is the client that closes the socket. */
  awaitsHangUp = false;
  tuning: Tuning;
  client: Client | undefined;
  vhost: string | undefined;
  channels: Channels | undefined;
  readonly assembler: CommandAssembler;
  /** Time budget for all work that the connection causes. */
  readonly budget: TimeBudget;
  readonly #services: SessionServices;
  readonly #transport: Transport;
  #host: HostSession | undefined;
  /** Set while a method on channel 0 is still being handled. It never rejects. */
  #busy: Promise<void> | undefined;
  #opening: Promise<unknown> | undefined;
  #released: Promise<void> | undefined;

  constructor(services: SessionServices, transport: Transport) {
    this.#services = services;
    this.#transport = transport;
    this.budget = new TimeBudget(services.clock);
    this.tuning = { ...proposedTuning(services.settings), heartbeat: 0 };
    this.assembler = new CommandAssembler(services.settings.maxMessageBytes);
  }

  get acceptsFrames(): boolean {
    if (this.hasEnded) return this.state === 'closing';
    return this.#busy === undefined && (this.channels?.used.waitingBytes ?? 0) <= MAX_WAITING_BYTES;
  }

  get maxFrameBytes(): number {
    const { frameMax } = this.tuning;
    return this.client === undefined ? Math.min(frameMax, MAX_LOGIN_FRAME_BYTES) : frameMax;
  }

  get hasEnded(): boolean {
    return this.state === 'closing' || this.state === 'closed';
  }

  /** Sends `connection.start`. Call this after the protocol header has been read. */
  begin(): void {
    const { hosts, clusterId } = this.#services;
    this.#transport.send(0, start(hosts.clusterName?.() ?? clusterId, this.#transport.peer));
  }

  /** Handles one frame. Never throws. */
  frame(type: number, channel: number, payload: Reader): void {
    let method: Method | undefined;
    try {
      if (type === FRAME.heartbeat) {
        if (channel !== 0) throw new AmqpError('UNEXPECTED_FRAME', `a heartbeat belongs on channel 0, not ${channel}`);
      } else if (channel !== 0) this.#onChannel(type, channel, payload);
      else if (type === FRAME.method) {
        method = readMethod(payload);
        this.#onMethod(method);
      } else if (type === FRAME.header || type === FRAME.body)
        throw new AmqpError('UNEXPECTED_FRAME', 'content does not belong on channel 0');
      else throw new AmqpError('FRAME_ERROR', `there is no frame of type ${type}`);
    } catch (error) {
      this.fail(error, method?.name);
    }
  }

  /** Closes the connection and sends the client the reason. */
  fail(error: unknown, cause?: MethodName): void {
    if (this.hasEnded) return;
    const { log, peer } = this.#transport;
    const known = error instanceof RobustError;
    const reported =
      error instanceof AmqpError
        ? error
        : new AmqpError('INTERNAL_ERROR', known ? error.message : 'an error in the broker');
    if (known) log.info({ peer: `${peer.host}:${peer.port}`, why: reported.message }, 'an AMQP connection has ended');
    else log.error({ err: error }, 'closing an AMQP connection because of an internal broker error');
    this.channels?.flush();
    this.#transport.send(0, { name: 'connection.close', ...closeFields(reported, cause) });
    this.state = 'closing';
    void this.#release();
    this.#transport.progressed();
  }

  /** Rechecks permissions after users or rules have changed. */
  checkRights(): void {
    try {
      if (!this.hasEnded) this.#host?.checkHost();
    } catch (error) {
      this.fail(error);
    }
    this.channels?.checkRights();
  }

  /** Ends the session without notifying the client. Resolves when all its resources are released. */
  end(): Promise<void> {
    this.state = 'closed';
    return this.#release();
  }

  #onChannel(type: number, channel: number, payload: Reader): void {
    if (this.hasEnded) return;
    if (this.channels === undefined)
      throw new AmqpError('CHANNEL_ERROR', "expected 'connection.open' before a channel is used");
    if (this.channels.isClosing(channel)) {
      this.assembler.forget(channel);
      if (type !== FRAME.method) return;
    }
    const command = this.assembler.take(type, channel, payload);
    if (command === undefined) {
      this.channels.expect(channel);
      return;
    }
    this.channels.receive(channel, command);
    if (command.content !== undefined && !(command.content instanceof AmqpError))
      this.#transport.received(command.content.body.length);
  }

  #onMethod(method: Method): void {
    const { state, client } = this;
    if (this.hasEnded) {
      if (method.name === 'connection.close') this.#confirmClose();
      else if (method.name === 'connection.close-ok') this.state = 'closed';
    } else if (method.name === 'connection.close') this.#waitFor(this.#close(), method);
    else if (method.name === 'connection.start-ok' && state === 'start-ok') this.#waitFor(this.#logIn(method), method);
    else if (method.name === 'connection.tune-ok' && state === 'tune-ok') {
      this.tuning = negotiate(this.tuning, method);
      this.state = 'open';
    } else if (method.name === 'connection.open' && state === 'open' && client !== undefined) {
      this.#waitFor(this.#open(method.virtualHost, client), method);
      this.#opening = this.#busy;
    } else if (method.name === 'connection.update-secret' && state === 'running' && client !== undefined)
      this.#waitFor(this.#updateSecret(client, method.newSecret), method);
    else if (state !== 'running')
      throw new AmqpError('COMMAND_INVALID', `expected 'connection.${state}', got '${method.name}'`);
    else throw new AmqpError('CHANNEL_ERROR', `unexpected method '${method.name}' on channel 0`);
  }

  async #logIn(method: Method<'connection.start-ok'>): Promise<void> {
    const client = await logIn(this.#services, this.#transport.peer, method);
    if (this.hasEnded) return;
    this.client = client;
    this.state = 'tune-ok';
    this.#transport.send(0, { name: 'connection.tune', ...proposedTuning(this.#services.settings) });
  }

  async #open(vhost: string, client: Client): Promise<void> {
    const { hosts, settings, random, uncommitted } = this.#services;
    const host = await hosts.open(vhost, client.principal, client.user);
    this.#host = host;
    if (this.hasEnded) return;
    this.vhost = vhost;
    this.channels = new Channels({
      host,
      client,
      random,
      uncommitted,
      budget: this.budget,
      transport: this.#transport,
      limits: { ...settings, maxChannels: this.tuning.channelMax },
      now: () => this.#services.clock.monotonic(),
      fail: (error, cause) => this.fail(error, cause),
    });
    this.state = 'running';
    this.#transport.send(0, { name: 'connection.open-ok' });
  }

  async #updateSecret(client: Client, secret: Uint8Array): Promise<void> {
    client.principal = await updateSecret(this.#services, this.#transport.peer, client, secret);
    this.#host?.renew(client.principal);
    // a new token may carry another role
    this.checkRights();
    if (!this.hasEnded) this.#transport.send(0, { name: 'connection.update-secret-ok' });
  }

  /**
   * Handles the client's `connection.close`. By the time the client gets `close-ok`, its messages are stored and its
   * exclusive queues are deleted.
   */
  async #close(): Promise<void> {
    await this.channels?.finished();
    await this.#release();
    if (this.state !== 'closed') this.#confirmClose();
  }

  #confirmClose(): void {
    this.#transport.send(0, { name: 'connection.close-ok' });
    this.awaitsHangUp = true;
    this.state = 'closed';
  }

  #waitFor(work: Promise<void>, { name }: Method): void {
    this.#busy = work
      .catch((error: unknown) => this.fail(error, name))
      .then(() => {
        this.#busy = undefined;
        this.#transport.progressed();
      });
  }

  #release(): Promise<void> {
    this.#released ??= Promise.all([this.channels?.abandon(), this.#opening])
      .then(() => this.#host?.close())
      .catch((error: unknown) =>
        this.#transport.log.warn({ err: error }, 'failed to release all resources of an AMQP connection'),
      );
    return this.#released;
  }
}
