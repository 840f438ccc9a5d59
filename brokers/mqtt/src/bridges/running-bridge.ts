import type { Message, TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { dial, LogLimit } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, Logger, Shard } from '@robustmq/core';
import { Backoff, errorMessage, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import type { Connack } from '../codec/packet/connack.ts';
import type { MqttSettings } from '../settings.ts';
import { Backlog } from './backlog.ts';
import { BridgeHold } from './bridge-hold.ts';
import type { BridgeCounters } from './counters.ts';
import { BridgeDeadLetters } from './dead-letters.ts';
import { countDiscarded } from './discarded-backlog.ts';
import { HeldLog } from './held/log.ts';
import type { LocalClient } from './local-client.ts';
import type { LoopMarks } from './loop-marks.ts';
import { Outgoing } from './outgoing/machine.ts';
import { Progress } from './progress.ts';
import { RemoteSession } from './remote-session.ts';
import type { BridgeRows, StoredRow } from './rows.ts';
import { type BridgeSettings, sessionExpiryOf } from './settings.ts';
import { type Filters, TopicRules } from './topic-rules.ts';

const FIRST_RESTART_DELAY_MS = 1000;
const QUICK_RESTART_DELAY_MS = 50;
/** A connection that lasted this long was healthy, and the delay between attempts starts again. */
const STABLE_MS = 30_000;
const MEASURE_INTERVAL_MS = 1000;
/** How long the end of a connection waits for dead letters and held messages, which the next one would write again. */
const DEAD_LETTER_TIMEOUT_MS = 2000;
/** Stretches the interval for a bridge that reads many shards. */
const MEASURE_MS_PER_SHARD = 10;

export interface RunningBridgeOptions {
  readonly ctx: BrokerContext<MqttSettings>;
  readonly mapping: TopicMapping;
  readonly settings: BridgeSettings;
  readonly logger: Logger;
  readonly counters: BridgeCounters;
  readonly marks: LoopMarks;
  readonly rows: BridgeRows;
  readonly localClientId: string;
  newLocalClient(): LocalClient;
}

/** A bridge on the node that runs it. It connects again and again until it is stopped. */
export class RunningBridge {
  isConnected = false;
  /** Whether it reaches the other broker, at least at times, and passes nothing on in a direction that has messages. */
  isStalled = false;
  /** Wall time at which it last connected, lost its connection, stalled, recovered or started. */
  since: number;
  lastError: { readonly message: string; readonly at: number } | undefined;
  readonly #started = Promise.withResolvers<void>();
  /** Resolves when the local session is open for the first time, or the first attempt has failed. */
  readonly started: Promise<void> = this.#started.promise;
  readonly #hold: BridgeHold;
  readonly #options: RunningBridgeOptions;
  readonly #rules: { readonly in: TopicRules; readonly out: TopicRules };
  readonly #outgoing = new Outgoing();
  readonly #checksums = new Map<number, number>();
  readonly #droppedTo = new WeakMap<Shard, number>();
  readonly #deadLetters: BridgeDeadLetters;
  readonly #held: HeldLog;
  readonly #backlog: Backlog;
  readonly #logLimit: LogLimit;
  readonly #stop = new AbortController();
  #local: LocalClient | undefined;
  /** Whether the local session has its subscriptions, so that its positions can be measured. */
  #isOpen = false;
  #remote: RemoteSession | undefined;
  readonly #session = { isSubscribed: true, hasAsked: false };
  #hasRefusedFilters = false;
  #grantedExpiry: number | undefined;

  constructor(options: RunningBridgeOptions) {
    const { ctx, mapping, settings, counters } = options;
    this.#options = options;
    this.#rules = { in: new TopicRules(settings.topics, 'in'), out: new TopicRules(settings.topics, 'out') };
    this.#backlog = new Backlog(ctx.storage);
    this.#hold = new BridgeHold(ctx, settings);
    const report = (problem: string): void => this.#reportAboutMessage(problem);
    const { name } = settings;
    this.#deadLetters = new BridgeDeadLetters({ ctx, mapping, name, counters, report });
    this.#held = new HeldLog(ctx, name, this.#deadLetters);
    this.#logLimit = new LogLimit(ctx.clock);
    this.since = ctx.clock.wall();
    void this.#run();
    void this.#measure();
    void this.#watchProgress();
  }

  get lag(): number {
    return Math.max(this.#backlog.lag, this.held);
  }

  get held(): number {
    return this.#held.queues.count;
  }

  /** Closes both connections. The session stores its positions as it ends. */
  stop(): void {
    this.#stop.abort();
    this.#remote?.close('the bridge is stopping');
    this.#closeLocal();
  }

  async #run(): Promise<void> {
    const { ctx, settings, counters } = this.#options;
    const { signal } = this.#stop;
    const { queues } = this.#held;
    const { maxRestartDelayMs } = settings;
    const backoff = new Backoff(Math.min(FIRST_RESTART_DELAY_MS, maxRestartDelayMs), maxRestartDelayMs);
    while (!signal.aborted) {
      const began = ctx.clock.monotonic();
      const [{ size }, settled] = [queues, counters.forwarded.out.value + counters.refused.out];
      const why = await this.#attempt().catch(errorMessage);
      this.#started.resolve();
      if (signal.aborted) return;
      const wasStable = this.isConnected && ctx.clock.monotonic() - began > STABLE_MS;
      const { ending = {} } = this.#remote?.relay ?? {};
      const hasSettled = counters.forwarded.out.value + counters.refused.out > settled;
      if (wasStable || hasSettled || ending.unanswered !== undefined || ending.isRefusal) backoff.reset();
      const { topic = '', payload } = ending.unanswered ?? {};
      this.#failed(payload ? `${why}, after a message of ${payload.length} bytes for ${topic.slice(0, 200)}` : why);
      // a name is held only once, so this cannot become a busy loop
      const isQuick = ending.isQuick || (ending.isRefusal && queues.size > size);
      const delayMs = Math.min(isQuick ? QUICK_RESTART_DELAY_MS : backoff.next(), maxRestartDelayMs);
      // the jitter keeps many sites from reconnecting to their hub at the same moment
      await this.#sleep(delayMs * (0.75 + ctx.random.next() / 4));
    }
  }

  /** @returns why the connection ended */
  async #attempt(): Promise<string> {
    const { ctx, settings, counters, marks } = this.#options;
    const syncedAt = this.#remote?.relay?.ending.isRefusal ? this.#remote.syncedAt : undefined;
    this.#remote = undefined;
    // A node that was paused may have been replaced. It must not take the sessions back from its successor.
    const row = await this.#ownRow();
    const local = await this.#openLocal();
    this.#started.resolve();
    this.#stop.signal.throwIfAborted();
    const socket = dial(settings.address, { owner: `the bridge ${settings.name}`, tls: settings.tls });
    const remote = new RemoteSession(socket, local, {
      clock: ctx.clock,
      storage: ctx.storage,
      settings,
      version: settings.protocolVersion === 'mqttv50' ? 5 : 4,
      clientId: settings.remoteClientId ?? `robustmq.${marks.shortId}.${settings.name}`,
      maxPacketBytes: ctx.config.maxPacketBytes,
      maxRetryMs: settings.maxRestartDelayMs,
      report: (problem) => this.#reportAboutMessage(problem),
      rules: this.#rules,
      marks: settings.loopDetection ? marks : undefined,
      outgoing: this.#outgoing,
      checksums: this.#checksums,
      held: this.#held,
      holdMs: settings.dropRefusedAfterMs ?? Infinity,
      deadLetters: this.#deadLetters,
      counters,
      subscribed: new Map(row.subscribed),
      session: this.#session,
      syncedAt,
      accepted: (connack) => this.#checkSession(connack, row),
      established: (subscribed, refused) => this.#established(subscribed, refused),
    });
    this.#remote = remote;
    const why = await remote.ended;
    if (remote.relay === undefined) return why;
    local.setWritable(false);
    await settlesWithin(ctx.clock, DEAD_LETTER_TIMEOUT_MS, Promise.all([this.#deadLetters.idle(), this.#held.idle()]));
    await this.#sleep(0); // lets the session read the last acknowledgements
    this.#closeLocal();
    return why;
  }

  async #ownRow(): Promise<StoredRow> {
    const { rows, settings, ctx } = this.#options;
    const row = await rows.get(settings.name);
    if (row?.node !== ctx.node.id) throw new Error('another node has taken over the bridge');
    return row;
  }

  /** The session is open while the other broker is unreachable, so that the backlog can be measured. */
  async #openLocal(): Promise<LocalClient> {
    if (this.#isOpen && this.#local?.hasEnded === false) return this.#local;
    this.#closeLocal();
    await this.#held.load();
    this.#stop.signal.throwIfAborted();
    const local = this.#options.newLocalClient();
    this.#local = local;
    local.resendFrom(this.#held);
    // If such a change were lost in an outage, the other broker's older value would replace it here. One whose name is
    // held follows the values that are held.
    const needsAck = ({ topic, retain }: Message): boolean =>
      retain && (this.#rules.in.delivers(topic) || this.#held.queues.of(topic) !== undefined);
    const onDropped = (name: string): void => this.#options.counters.drop('out', 'link_down', name);
    local.treatQos0({ needsAck, onDropped, droppedTo: this.#droppedTo });
    void local.ended.then((why) => this.#local === local && this.#remote?.close(why));
    await local.resume(this.#options.localClientId, this.#rules.out.filters);
    await local.storeFilters();
    if (local.hasEnded) throw new Error(await local.ended);
    this.#isOpen = true;
    const { mapping } = local;
    const counting = {
      ...this.#options,
      mapping,
      signal: this.#stop.signal,
      mayRead: (name: string) => local.mayRead(name),
    };
    countDiscarded(local.storedBacklog, this.#rules.out.filters, counting).catch((error: unknown) =>
      this.#report(`the backlog of a removed rule was discarded, and cannot be counted: ${errorMessage(error)}`),
    );
    return local;
  }

  #closeLocal(): void {
    this.#isOpen = false;
    this.#local?.session.end('the bridge has disconnected', true);
    this.#local = undefined;
  }

  /** The other broker decides how long it keeps the session (MQTT 5, section 3.2.2.3.2). */
  #checkSession({ sessionPresent, properties: { sessionExpiry } }: Connack, { subscribed }: StoredRow): void {
    const { settings, logger, counters } = this.#options;
    if (settings.cleanSession) return;
    const [askedMs, grantedMs] = [sessionExpiryOf(settings) * 1000, (sessionExpiry ?? Infinity) * 1000];
    if (grantedMs < askedMs && sessionExpiry !== this.#grantedExpiry)
      logger.warn({ askedMs, grantedMs }, "the other broker keeps a bridge's session for less time than was asked");
    this.#grantedExpiry = sessionExpiry;
    if (sessionPresent || !this.#session.isSubscribed || subscribed.length === 0) return;
    counters.sessionsLost.value++;
    logger.warn({}, "the other broker has lost a bridge's session, and any messages that it had queued");
  }

  #established(subscribed: Filters, refused: readonly string[]): void {
    const { ctx, settings, logger, rows } = this.#options;
    if (!this.isConnected) {
      this.since = ctx.clock.wall();
      logger.info({ address: settings.address }, 'a bridge is connected');
    }
    this.isConnected = true;
    this.#hasRefusedFilters = refused.length > 0;
    if (refused.length > 0) this.#report(`the other broker refused the subscription to ${refused.join(', ')}`);
    const isStored = (row: StoredRow): boolean => JSON.stringify([...subscribed]) === JSON.stringify(row.subscribed);
    this.#ownRow()
      .then((row) => isStored(row) || rows.replace(settings.name, row, { ...row, subscribed: [...subscribed] }))
      .catch((err) => logger.debug({ err }, "a bridge's subscriptions were not stored; it will subscribe again"));
  }

  #failed(why: string): void {
    const { ctx, counters } = this.#options;
    counters.failures.value++;
    if (this.isConnected) this.since = ctx.clock.wall();
    this.#report(why, this.isConnected);
    this.isConnected = false;
  }

  #report(message: string, isNews = false): void {
    const { ctx, settings, logger } = this.#options;
    if (isNews || message !== this.lastError?.message)
      logger.warn({ address: settings.address, why: message }, 'a bridge has a problem');
    this.lastError = { message, at: ctx.clock.wall() };
  }

  /** Many messages may have the same problem, so it is logged once a minute. */
  #reportAboutMessage(message: string): void {
    if (this.#logLimit.admit('message', '') !== undefined) this.#report(message, true);
    else this.lastError = { message, at: this.#options.ctx.clock.wall() };
  }

  async #measure(): Promise<void> {
    await this.started;
    while (!this.#stop.signal.aborted) {
      const local = this.#isOpen && this.#local?.hasEnded === false ? this.#local : undefined;
      const shards = local === undefined ? 0 : await this.#backlog.measure(local, this.held);
      if (local?.hasEnded === false)
        await this.#hold
          .update(this.#backlog.floors)
          .catch((error: unknown) => this.#report(`its hold cannot be stored: ${errorMessage(error)}`));
      await this.#held.showSize().catch(() => {}); // an unavailable shard is reported elsewhere
      await this.#sleep(Math.max(MEASURE_INTERVAL_MS, shards * MEASURE_MS_PER_SHARD));
    }
  }

  /** Separate from the measurement, which waits for shards. */
  async #watchProgress(): Promise<void> {
    const { ctx, counters, logger } = this.#options;
    const progress = { in: new Progress(), out: new Progress() };
    while (!this.#stop.signal.aborted) {
      await this.#sleep(MEASURE_INTERVAL_MS);
      // a connection's relay stays until the next attempt, so a link that keeps breaking is checked too
      const relay = this.#remote?.relay;
      if (relay === undefined) continue;
      if (relay.isIgnored(ctx.clock.monotonic()))
        this.#remote?.close('the other broker did not answer a message', true);
      const { forwarded, refused, refusedQos0 } = counters;
      const isWaiting = this.#outgoing.isWaiting || this.held > 0 || this.#backlog.isStuck;
      progress.in.check(forwarded.in.value - refusedQos0, refused.in, relay.isStoring || this.#hasRefusedFilters);
      progress.out.check(forwarded.out.value, refused.out, isWaiting);
      if (this.isStalled === (progress.in.isStalled || progress.out.isStalled)) continue;
      this.isStalled = !this.isStalled;
      if (this.isConnected) this.since = ctx.clock.wall();
      const direction = progress.out.isStalled ? 'out' : 'in';
      const stateOf = `bridge/${this.#options.settings.name}`;
      if (this.isStalled) logger.warn({ stateOf, direction, why: this.lastError?.message }, 'a bridge is stalled');
      else logger.info({ stateOf }, 'a bridge is no longer stalled');
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return sleep({ clock: this.#options.ctx.clock, signal: this.#stop.signal }, delayMs);
  }
}
