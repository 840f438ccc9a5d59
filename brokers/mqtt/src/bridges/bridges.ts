import { crc32 } from 'node:zlib';
import { setReaderHolds } from '@robustmq/broker-common/internal/log';
import type { Message } from '@robustmq/broker-common/internal/mqtt';
import { ClientLog, clientSecureContext, LogLimit, reachableNodes } from '@robustmq/broker-common/internal/net';
import { brokerServicesOf } from '@robustmq/broker-common/internal/services';
import type { StorageAdapter } from '@robustmq/core';
import { type BridgeInfo, type BrokerContext, isStorageError, type Logger, type SessionInfo } from '@robustmq/core';
import { heldTopicOf } from '@robustmq/core/internal/broker';
import { JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { Condition, deletionTime, Loop, settlesWithin } from '@robustmq/core/internal/runtime';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { ConnectionServices } from '../connection.ts';
import type { SessionReaders } from '../session/owed/session-readers.ts';
import type { MqttSettings } from '../settings.ts';
import { bridgeReader } from './bridge-hold.ts';
import { bridgeReaders, type OwedBridge } from './bridge-readers.ts';
import { BridgeCounters } from './counters.ts';
import { LocalClient } from './local-client.ts';
import { LoopMarks } from './loop-marks.ts';
import { type Reach, readsOf } from './mqtt-only.ts';
import { BridgeRows, type StoredRow } from './rows.ts';
import { RunningBridge } from './running-bridge.ts';
import { bridgeSessionId, parseBridgeSessionId } from './session-id.ts';
import type { BridgeSettings } from './settings.ts';

const ROUND_INTERVAL_MS = 1000;
/** A node without bridges only looks for the remains of removed ones. */
const IDLE_ROUND_INTERVAL_MS = 60_000;
/** How long the position of a removed bridge is kept, in case it was removed by mistake or its node is down. */
const KEEP_REMOVED_MS = 7 * 86_400_000;
/** How long a starting node waits for its bridges to subscribe, before it accepts clients. */
const START_TIMEOUT_MS = 5000;
const CALL_TIMEOUT_MS = 2000;

interface Configured {
  readonly settings: BridgeSettings;
  readonly logger: Logger;
  readonly counters: BridgeCounters;
  running?: RunningBridge | undefined;
}

/**
 * The bridges of one node. A row in Meta names the node that runs each bridge. Another node that has the bridge in its
 * configuration takes the row when that node is down or no longer has the bridge.
 */
export class Bridges {
  /** Whether a client's message has been through this cluster before. Undefined if no bridge marks messages. */
  readonly hasReturned: ((message: Message) => boolean) | undefined;
  readonly #ctx: BrokerContext<MqttSettings>;
  readonly #configured = new Map<string, Configured>();
  readonly #marks: LoopMarks;
  /** Asks a node whether it has a bridge in its configuration. */
  readonly #service: Service<string, boolean>;
  /** The rows of bridges that no live node has. */
  #removed = new Map<string, StoredRow>();
  #services: ConnectionServices | undefined;
  #loop: Loop | undefined;
  #stopServing: (() => void) | undefined;
  #isClosed = false;

  constructor(ctx: BrokerContext<MqttSettings>) {
    const { bridges = [] } = ctx.config;
    this.#ctx = ctx;
    this.#marks = new LoopMarks(brokerServicesOf(ctx.storage).firstClusterId ?? ctx.node.clusterId);
    this.#service = this.#serviceOf(ctx.instance);
    const shared = sharedOn(ctx.storage);
    shared.mqttBridges ??= new Map();
    shared.mqttBridges.set(ctx.instance, this);
    for (const settings of bridges) this.#configure(settings);
    if (bridges.some(({ loopDetection }) => loopDetection)) {
      const returned = ctx.metrics.counter(
        'robust_mqtt_bridge_returned_total',
        'Messages that another broker published here and that were dropped, because a bridge had sent them from here',
      );
      this.hasReturned = (message) => this.#marks.hasReturned(message.topic, message) && ++returned.value > 0;
    }
  }

  /** @throws TLS_INVALID, NOT_SUPPORTED */
  async start(services: ConnectionServices, sessions: SessionReaders): Promise<void> {
    const { meta, random, clock, logger } = this.#ctx;
    const isUsed = this.#configured.size > 0;
    for (const { settings } of this.#configured.values())
      clientSecureContext({ owner: `the bridge ${settings.name}`, tls: settings.tls });
    const rows = new BridgeRows(meta, random);
    const roundEnded = new Condition();
    const round = (): Promise<void> => this.#round(rows).finally(() => roundEnded.notifyAll());
    this.#services = services;
    // without other nodes, a bridge that is not configured here is removed
    const mayExist = isUsed || this.#ctx.nodes !== undefined;
    const readers = bridgeReaders(sessions, mayExist ? () => this.#owed(rows, services) : undefined);
    servicesOf(this.#ctx.storage).readers.register('bridge', readers, this.#ctx.instance);
    this.#stopServing = this.#service.serve((name) => this.#configured.has(name));
    const intervalMs = isUsed ? ROUND_INTERVAL_MS : IDLE_ROUND_INTERVAL_MS;
    this.#loop = new Loop({ name: 'bridges', intervalMs, clock, logger, round });
    this.#loop.run();
    if (!isUsed) return;
    const started = () => Promise.all([...this.#configured.values()].map(({ running }) => running?.started));
    await settlesWithin(clock, START_TIMEOUT_MS, roundEnded.wait().then(started));
  }

  list(): BridgeInfo[] {
    const configured = [...this.#configured.values()].map(({ settings, counters, running }): BridgeInfo => {
      const { name, address } = settings;
      const known = { name, address, settingsHash: hashOf(settings) };
      if (running === undefined) return { ...known, state: 'standby', skipped: counters.skipped.value };
      return {
        ...known,
        state: running.isConnected ? 'connected' : 'disconnected',
        isStalled: running.isStalled,
        since: running.since,
        lag: running.lag,
        held: running.held,
        sent: counters.forwarded.out.value,
        received: counters.forwarded.in.value,
        dropped: counters.dropped,
        deadLetters: counters.deadLetters.value,
        skipped: counters.skipped.value,
        ...(running.lastError && { lastError: running.lastError }),
      };
    });
    const removed = [...this.#removed].map(([name, { removedAt = 0 }]) => ({ name, since: removedAt }));
    return [...configured, ...removed.map((one): BridgeInfo => ({ ...one, state: 'removed' }))];
  }

  /** Whether the session belongs to a bridge that is still configured. @throws META_UNAVAILABLE */
  async usesSession(clientId: string): Promise<boolean> {
    const id = parseBridgeSessionId(clientId);
    if (id === undefined) return false;
    const { storage } = this.#ctx;
    const owner = sharedOn(storage).mqttBridges?.get(id.instance);
    if (owner !== undefined) return owner.#hasBridge(id.name);
    // this node has no broker of that name, and cannot read its rows
    const service = this.#serviceOf(id.instance);
    const answers = await Promise.all(reachableNodes(storage).map((node) => this.#isRunBy(node.id, id.name, service)));
    return answers.includes(true);
  }

  /** Sets `isBridge` on the sessions that bridges use, or may use. */
  async marked<Info extends SessionInfo>(sessions: readonly Info[]): Promise<Info[]> {
    const isUsed = await Promise.all(sessions.map(({ clientId }) => this.usesSession(clientId).catch(() => true)));
    return sessions.map((session, at) => (isUsed[at] ? { ...session, isBridge: true } : session));
  }

  /** Stops all bridges. Other nodes take them over, because this one no longer answers for them. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    void this.#loop?.stop();
    for (const bridge of this.#configured.values()) this.#stop(bridge);
    this.#stopServing?.();
  }

  /** The bridges of the whole cluster. Of one that only other nodes have, the reach is unknown. */
  async #owed(rows: BridgeRows, { rights }: ConnectionServices): Promise<OwedBridge[]> {
    const stored = [...(await rows.all())].flatMap(([name, { removedAt }]) => (removedAt === undefined ? name : []));
    return [...new Set([...this.#configured.keys(), ...stored])].map((name) => {
      const { settings, counters } = this.#configured.get(name) ?? {};
      const clientId = bridgeSessionId(this.#ctx.instance, name);
      return { name, clientId, mayRead: settings && readsOf(settings, rights), lost: counters?.skipped };
    });
  }

  async #hasBridge(name: string): Promise<boolean> {
    const { meta, random } = this.#ctx;
    if (this.#configured.has(name)) return true;
    const row = await new BridgeRows(meta, random).get(name);
    return row !== undefined && row.removedAt === undefined;
  }

  #serviceOf(instance: string): Service<string, boolean> {
    return new Service(this.#ctx.nodes, `${instance}.bridges`, { request: JSON_CODEC, response: JSON_CODEC });
  }

  #configure(settings: BridgeSettings): void {
    const labels = { bridge: settings.name };
    const logger = this.#ctx.logger.child(labels);
    const bridge: Configured = { settings, logger, counters: new BridgeCounters(settings.name, this.#ctx, logger) };
    this.#configured.set(settings.name, bridge);
    // all are 0 on a node that does not run the bridge
    const gauge = (name: string, help: string, read: (running: RunningBridge) => number | boolean) =>
      this.#ctx.metrics.gauge(name, help, () => (bridge.running ? Number(read(bridge.running)) : 0), labels);
    const works = ({ isConnected, isStalled }: RunningBridge): boolean => isConnected && !isStalled;
    gauge('robust_mqtt_bridge_connected', '1 if a bridge on this node is connected and not stalled', works);
    gauge('robust_mqtt_bridge_disconnected', '1 if a bridge on this node is not connected', (one) => !one.isConnected);
    gauge('robust_mqtt_bridge_stalled', '1 if a direction with messages passed none for 30 s', (one) => one.isStalled);
    gauge('robust_mqtt_bridge_held', 'Messages that a bridge holds because their name is refused', (one) => one.held);
    gauge('robust_mqtt_bridge_lag', 'Offsets that a bridge on this node has yet to read and send', (one) => one.lag);
  }

  async #round(rows: BridgeRows): Promise<void> {
    const { storage, node } = this.#ctx;
    if (storage.placement.isIsolated()) {
      for (const bridge of this.#configured.values()) this.#stop(bridge);
      return;
    }
    const stored = await rows.all();
    // without other nodes, no row can appear before a restart
    if (stored.size + this.#configured.size === 0 && this.#ctx.nodes === undefined) void this.#loop?.stop();
    for (const [name, bridge] of this.#configured) {
      const row = stored.get(name);
      const isOwn = row?.node === node.id && row.removedAt === undefined;
      if (!isOwn) this.#stop(bridge);
      if (isOwn || (await this.#claim(rows, name, row))) this.#run(bridge, rows);
    }
    const removed = new Map<string, StoredRow>();
    for (const [name, row] of stored) {
      if (this.#configured.has(name)) continue;
      if (row.removedAt !== undefined) removed.set(name, row);
      await this.#retire(rows, name, row);
    }
    this.#removed = removed;
  }

  async #claim(rows: BridgeRows, name: string, row: StoredRow | undefined): Promise<boolean> {
    if (row !== undefined && row.removedAt === undefined && (await this.#isRunBy(row.node, name))) return false;
    return !this.#isClosed && rows.replace(name, row, { node: this.#ctx.node.id, subscribed: row?.subscribed ?? [] });
  }

  /** Marks a bridge that its node no longer runs, and ends its hold. Deletes it if no node takes it in time. */
  async #retire(rows: BridgeRows, name: string, row: StoredRow): Promise<void> {
    const { clock, logger, storage } = this.#ctx;
    if (row.removedAt === undefined) {
      if (await this.#isRunBy(row.node, name)) return;
      if (await rows.replace(name, row, { ...row, removedAt: clock.wall() })) this.#loop?.run();
      return;
    }
    await setReaderHolds(storage, bridgeReader(this.#ctx.instance, name), new Map());
    if (deletionTime(clock) - row.removedAt > KEEP_REMOVED_MS && !this.#isClosed) {
      const local = this.#newLocalClient(logger);
      await local.delete(bridgeSessionId(this.#ctx.instance, name)).finally(() => local.session.end('deleted', true));
      if (storage.topic(heldTopicOf(name)) !== undefined) await storage.deleteTopic(heldTopicOf(name));
      if (await rows.replace(name, row, undefined)) this.#loop?.run();
      logger.info({ bridge: name }, 'deleted the position of a bridge that was removed from the configuration');
    }
  }

  /** While the cluster counts a node as up, it keeps its bridges even if it does not answer. */
  async #isRunBy(node: number, name: string, service = this.#service): Promise<boolean> {
    const { storage } = this.#ctx;
    if (node === this.#ctx.node.id || !reachableNodes(storage).some(({ id }) => id === node)) return false;
    return service
      .call(node, name, { timeoutMs: CALL_TIMEOUT_MS })
      .catch((error: unknown) => !isStorageError(error, 'NOT_SUPPORTED'));
  }

  #run(bridge: Configured, rows: BridgeRows): void {
    if (this.#isClosed) return;
    bridge.running ??= new RunningBridge({
      ...bridge,
      ctx: this.#ctx,
      mapping: this.#startedServices.feed.mapping,
      marks: this.#marks,
      rows,
      localClientId: bridgeSessionId(this.#ctx.instance, bridge.settings.name),
      newLocalClient: () => this.#newLocalClient(bridge.logger, bridge.settings),
    });
  }

  #stop(bridge: Configured): void {
    bridge.running?.stop();
    bridge.running = undefined;
  }

  #newLocalClient(logger: Logger, settings: Reach = { topics: [] }): LocalClient {
    const log = new ClientLog(new LogLimit(this.#ctx.clock), logger, 'bridge');
    return new LocalClient(this.#startedServices, log, settings);
  }

  get #startedServices(): ConnectionServices {
    if (this.#services === undefined) throw new Error('the bridges have not been started');
    return this.#services;
  }
}

/** Lets nodes be compared. It leaves out the password, and the TLS files, whose paths may differ. */
function hashOf({ remotePassword: _, tls, ...settings }: BridgeSettings): string {
  const keys = [...Object.keys(settings), ...Object.keys(settings.topics[0] ?? {}), 'tls'].sort();
  return crc32(JSON.stringify({ ...settings, tls: tls !== undefined }, keys)).toString(16);
}

/** The bridges of a node's open MQTT brokers, by the broker's name. Those brokers share one session store. */
interface SharedBridges {
  mqttBridges?: Map<string, Bridges>;
}

function sharedOn(storage: StorageAdapter): SharedBridges {
  return servicesOf(storage).brokers;
}
