import { openWhenUsed, StateHost, valueService } from '@robustmq/broker-common/internal/state';
import { shardOf } from '@robustmq/broker-common/internal/topics';
import type { BrokerContext, Counter } from '@robustmq/core';
import { PRESENCE_TOPIC } from '@robustmq/core/internal/broker';
import type { Service } from '@robustmq/core/internal/cluster';
import { Pace, sleep } from '@robustmq/core/internal/runtime';
import type { LiveGatewaysCommand } from '../session/commands.ts';
import { gatewayOf, nodeOf } from '../session/connection-id.ts';
import { OtherGateways } from '../session/other-gateways.ts';
import { type ConnectedEvent, eventBytes, type PresenceEvent } from './event.ts';
import { BATCH_BYTES, MAX_QUEUED_BYTES } from './event-queue.ts';
import { type PresenceCommand, presenceMachine, type ReportCommand } from './presence-machine.ts';

const RETRY_MS = 200;
/** Failovers are shorter than this. */
const WARN_AFTER_MS = 30_000;

export interface PresenceOptions {
  readonly ctx: BrokerContext;
  /** The name of this process, with which its connection ids begin. */
  readonly gateway: string;
  readonly dropped: Counter;
  /** The `connected` events of this node's open connections. */
  connections(): Iterable<ConnectedEvent>;
  /** Receives the events that no node has published. */
  inferred(event: PresenceEvent): void;
}

interface Pending {
  readonly event: PresenceEvent;
  readonly isRepeated: boolean;
}

/** Reports this node's connections to the owners of the presence topic's shards, and hosts the shards that it owns. */
export class Presence {
  readonly #options: PresenceOptions;
  readonly #host: StateHost<PresenceCommand>;
  readonly #others: OtherGateways | undefined;
  /** Tells a node that the connections of this gateway were ended in the topic. */
  readonly #ended: Service<string, true>;
  readonly #unregisterService: () => void;
  /** Events that were never sent, oldest first. See {@link keyOf}. */
  readonly #pending = new Map<string, Pending>();
  readonly #stop = new AbortController();
  #pendingBytes = 0;
  #sending: Promise<void> | undefined;

  constructor(options: PresenceOptions) {
    const { ctx, gateway } = options;
    const { nodes, logger, metrics } = ctx;
    this.#options = options;
    const machine = presenceMachine({
      inferred: { answered: (events) => this.#onInferred(events), failed: () => {} },
      loaded: () => {
        this.#others?.notifyAgain();
        return nodes === undefined ? { type: 'living', gateways: new Set([gateway]), silent: new Set() } : undefined;
      },
    });
    this.#host = new StateHost(PRESENCE_TOPIC, machine, ctx);
    this.#ended = valueService(nodes, `${ctx.instance}.presence.ended`);
    this.#unregisterService = this.#ended.serve((ended): true => {
      if (ended === gateway) void this.#repeatAll();
      return true;
    });
    this.#others =
      nodes &&
      new OtherGateways({
        ...ctx,
        nodes,
        node: ctx.node.id,
        broker: `${ctx.instance}.presence`,
        own: gateway,
        notifySessions: (living) => this.#notifyShards(living),
        noteAll: () => void this.#repeatAll(),
      });
    metrics.gauge(
      'robust_mqtt_presence_pending',
      'Client events that wait to be stored in the presence topic',
      () => this.#pending.size,
    );
    // the connections of an earlier process must end even if no client connects again
    void openWhenUsed({
      ...ctx,
      signal: this.#stop.signal,
      topic: undefined,
      open: () => this.#host.owner(''),
      onError: (err) => logger.warn({ err }, 'cannot open the presence topic yet; retrying'),
    });
  }

  /**
   * When too much is pending, a connection that ends before it was reported is left out. Nothing else is dropped, so
   * the topic always ends up correct, and the number of connections limits what is pending beyond that.
   */
  report(event: PresenceEvent): void {
    const isFull = this.#pendingBytes > MAX_QUEUED_BYTES;
    if (event.event === 'disconnected' && isFull && this.#remove(keyOf('connected', event))) {
      this.#remove(keyOf('repeated', event));
      this.#options.dropped.value += 2;
    } else this.#add(keyOf(event.event, event), { event, isRepeated: false });
  }

  /** Resolves when nothing is pending. */
  async flushed(): Promise<void> {
    await this.#sending;
  }

  async close(): Promise<void> {
    this.#stop.abort();
    this.#others?.close();
    this.#unregisterService();
    await this.#host.close();
  }

  #add(key: string, pending: Pending): void {
    if (this.#pending.has(key) || this.#stop.signal.aborted) return;
    this.#pending.set(key, pending);
    this.#pendingBytes += eventBytes(pending.event);
    this.#sending ??= this.#sendPending();
  }

  #remove(key: string): boolean {
    const pending = this.#pending.get(key);
    if (pending !== undefined) this.#pendingBytes -= eventBytes(pending.event);
    return this.#pending.delete(key);
  }

  async #sendPending(): Promise<void> {
    do {
      const batch: Pending[] = [];
      const stopAt = this.#pendingBytes - BATCH_BYTES;
      for (const [key, pending] of this.#pending) {
        if (this.#pendingBytes <= stopAt) break;
        this.#remove(key);
        batch.push(pending);
      }
      await this.#store(batch);
    } while (this.#pending.size > 0 && !this.#stop.signal.aborted);
    this.#sending = undefined;
  }

  /** Retries until the events are stored or the broker closes. */
  async #store(batch: readonly Pending[]): Promise<void> {
    const { storage } = this.#options.ctx;
    await this.#retry(async () => {
      const { shards } = storage.topic(PRESENCE_TOPIC) ?? (await storage.internalTopic(PRESENCE_TOPIC));
      const byShard = Map.groupBy(batch, ({ event }) => shardOf(Buffer.from(event.clientid), shards));
      await Promise.all([...byShard].map(([shard, some]) => this.#retry(() => this.#storeIn(shard, some))));
    });
  }

  #storeIn(shard: number, batch: readonly Pending[]): Promise<true> {
    const events = batch.map(({ event }) => event);
    const repeated = batch.flatMap(({ event, isRepeated }) => (isRepeated ? event.connection : []));
    return this.#host.requestOwner<ReportCommand, true>({ shard }, { type: 'report', events, repeated });
  }

  async #retry(call: () => Promise<unknown>): Promise<void> {
    const { clock, logger } = this.#options.ctx;
    const { signal } = this.#stop;
    const warnAt = clock.monotonic() + WARN_AFTER_MS;
    while (!signal.aborted)
      try {
        await call();
        return;
      } catch (err) {
        if (clock.monotonic() >= warnAt)
          logger.warn({ err }, 'cannot store presence; retrying. Check that every node has the setting presence: true');
        await sleep({ clock, signal }, RETRY_MS);
      }
  }

  #notifyShards(living: LiveGatewaysCommand): boolean {
    this.#host.requestAll<never>((to) => ({ ...living, to })).catch(() => this.#others?.notifyAgain());
    return true;
  }

  /** A node that has only just started may be taken for dead. It is told so, and then corrects the topic. */
  #onInferred(events: readonly PresenceEvent[]): void {
    for (const event of events) this.#options.inferred(event);
    const ended = events.flatMap(({ event, connection }) => (event === 'disconnected' ? gatewayOf(connection) : []));
    // the call fails if the node is really down; `OtherGateways` tells it when it returns
    for (const gateway of new Set(ended)) this.#ended.call(nodeOf(gateway), gateway).catch(() => {});
  }

  /** Another node has presumed this one dead, and may have ended its connections in the topic. */
  async #repeatAll(): Promise<void> {
    const pace = new Pace(this.#options.ctx.clock);
    // not `pace.map`, which reads one item ahead: that connection may end while the loop yields
    for (const event of this.#options.connections()) {
      this.#add(keyOf('repeated', event), { event, isRepeated: true });
      await pace.step();
    }
  }
}

function keyOf(kind: PresenceEvent['event'] | 'repeated', { connection }: PresenceEvent): string {
  return `${kind} ${connection}`;
}
