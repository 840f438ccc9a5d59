import { hasRole } from '../broker/roles.ts';
import { ANNOUNCEMENT, FORMAT } from '../membership/format.ts';
import {
  HEARTBEAT_INTERVAL_MS,
  HEARTBEATS,
  type HeartbeatRow,
  heartbeatCodec,
  NODES,
  type NodeRow,
  nodeCodec,
} from '../membership/rows.ts';
import { FollowedRows } from '../meta/followed-rows.ts';
import type { Meta, MetaGuard } from '../meta/port.ts';
import { Loop } from '../runtime/async/loop.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';
import { Balancer } from './balancer.ts';
import type { ClusterClock } from './cluster-clock.ts';
import { Controller } from './controller.ts';
import { Disposal, type DisposalOptions } from './disposal.ts';
import { NodeHealth, type NodeHealthOptions } from './health/node-health.ts';
import type { ScanOptions } from './only-copies.ts';

/** After this long without a failure, the node's earlier failures are forgotten. */
const FORGET_FAILURES_MS = 3_600_000;
/** By this time after a heartbeat was sent, the next one should have come back from Meta. */
const HEARTBEAT_DUE_MS = 1.5 * HEARTBEAT_INTERVAL_MS;

export interface MemberOptions extends NodeHealthOptions, DisposalOptions, ScanOptions {
  /** The program's version. */
  readonly version?: string | undefined;
  readonly commit?: string | undefined;
  /** Meta's format. */
  readonly format?: (() => number) | undefined;
  /** For a disposable broker: how long it may be down before it is removed. */
  readonly removeAfterMs?: number;
  /** The names of this node's engine instances. */
  instances(): readonly string[];
  readonly clock: ClusterClock;
  /** Registers a listener for topics that are created or altered. */
  onTopicChanged(listener: (topicId: string) => void): void;
  /** Called when another process runs with this node's id. This process must stop serving. */
  replaced(error: StorageError): void;
}

/**
 * This process's cluster membership: it registers the node, sends heartbeats, and acts as the controller when needed.
 */
export class Member {
  readonly #options: MemberOptions;
  readonly #heartbeats: FollowedRows<HeartbeatRow>;
  readonly balancer: Balancer;
  readonly health: NodeHealth;
  readonly #controller: Controller;
  readonly #disposal: Disposal;
  /** Separate from the heartbeat loop, which may block on Meta. */
  readonly #healthLoop: Loop;
  readonly #heartbeatLoop: Loop;
  /**
   * Separate from the heartbeat loop. Otherwise a controller that assigns many owners would miss heartbeats and be
   * declared down, and so would its successor.
   */
  readonly #controllerLoop: Loop;
  #session = '';
  /** Sessions of this process that may have been stored in Meta. */
  readonly #ownSessions = new Set<string>();
  /** A commit guard that fails if this node's row has changed since the current session wrote it. */
  #guard: MetaGuard = { key: '', revision: 0 };
  #listeners: NodeRow['listeners'];
  #mappedTopics: NodeRow['mappedTopics'];
  #heartbeatCount = 0;
  /** The node row as this process last wrote it. */
  #row: NodeRow | undefined;
  #failedAt = 0;
  #isReplaced = false;

  private constructor(options: MemberOptions, heartbeats: FollowedRows<HeartbeatRow>, health: NodeHealth) {
    this.health = health;
    this.#options = options;
    this.#heartbeats = heartbeats;
    this.balancer = new Balancer(options);
    this.#disposal = new Disposal(options);
    this.#controller = new Controller({
      ...options,
      balancer: this.balancer,
      lastHeartbeatOf: (node) => heartbeats.get(String(node)),
    });
    const { clock, logger } = options;
    const loopOptions = { intervalMs: HEARTBEAT_INTERVAL_MS, clock, logger };
    this.#healthLoop = new Loop({ ...loopOptions, name: 'health', round: async () => this.#checkHealth() });
    this.#heartbeatLoop = new Loop({ ...loopOptions, name: 'beats', round: () => this.#sendHeartbeat() });
    this.#controllerLoop = new Loop({
      ...loopOptions,
      name: 'controller',
      round: (topicIds) => this.#runController(topicIds),
    });
  }

  /** @throws INVALID_ARGUMENT: the node was removed */
  static async join(options: MemberOptions): Promise<Member> {
    const { cluster, traits, meta, clock, random, logger } = options;
    const updateVoters = (): void => clock.setNodes({ ...traits, id: cluster.node }, cluster.registered());
    updateVoters();
    cluster.listen((topicId) => {
      if (topicId === undefined) updateVoters();
    });
    const health = new NodeHealth(options);
    const heartbeats = await FollowedRows.open({
      meta,
      clock,
      random,
      logger,
      prefix: HEARTBEATS,
      codec: heartbeatCodec,
      took: (node, known) => {
        health.onHeartbeat(Number(node), known?.row);
        clock.recordTime(Number(node), known?.row);
      },
    });
    const member = new Member(options, heartbeats, health);
    await member.#register();
    member.#healthLoop.run();
    member.#heartbeatLoop.run();
    member.#controllerLoop.run();
    member.#disposal.start();
    return member;
  }

  /** See {@link NodeRow.restoring}. */
  get isRestoring(): boolean {
    return this.#row?.restoring === true;
  }

  /** Publishes the addresses at which clients reach this node. */
  async announce(
    listeners: NonNullable<NodeRow['listeners']>,
    mappedTopics: NodeRow['mappedTopics'] = [],
  ): Promise<void> {
    this.#listeners = listeners;
    this.#mappedTopics = mappedTopics;
    await this.#register();
  }

  /** Publishes this node's engine instances without waiting for the next heartbeat. */
  enginesChanged(): void {
    this.#heartbeatLoop.run();
  }

  /** Schedules owner assignment for a topic that may need it. */
  scheduleAssignment(topicId: string): void {
    if (this.#options.cluster.isController) this.#controllerLoop.runFor(topicId);
  }

  /** Marks this node as down, so that the others do not wait for its failure timeout. */
  async leave(): Promise<void> {
    this.health.close();
    const loops = [this.#healthLoop, this.#heartbeatLoop, this.#controllerLoop, this.#disposal];
    await Promise.all(loops.map((loop) => loop.stop()));
    await this.#heartbeats.close();
    if (this.#isReplaced) return;
    const { meta, random } = this.#options;
    await this.#controller.leave();
    // an operator may have changed the row since this node wrote it
    const { key } = this.#guard;
    const found = await meta.get(key);
    const row = found && nodeCodec.decode(found.value, key);
    if (found === undefined || row?.state !== 'up' || !this.#ownSessions.has(row.session)) return;
    const value = nodeCodec.encode({
      session: row.session,
      state: 'down',
      ...this.#profile,
      ...persistentFieldsOf(row),
    });
    await meta.commit({ id: random.uuid(), guards: [{ key, revision: found.revision }], puts: [{ key, value }] });
  }

  /** The fields of the node's row that come from its configuration and its release. */
  get #profile(): Partial<NodeRow> {
    const { traits, removeAfterMs } = this.#options;
    return {
      ...traits,
      ...ANNOUNCEMENT,
      ...(this.#holdsFormatBack && { isStarting: true }),
      ...(traits?.isDisposable === true && removeAfterMs !== undefined && { removeAfterMs }),
    };
  }

  /** See {@link NodeRow.isStarting}. */
  get #holdsFormatBack(): boolean {
    const { isStarting, format } = this.#options;
    return isStarting?.() === true && format !== undefined && format() < FORMAT;
  }

  #checkHealth(): void {
    this.health.tick();
    this.#options.cluster.isStale = this.health.isStale;
  }

  async #runController(topicIds: readonly string[] | undefined): Promise<void> {
    if (this.#isReplaced) return;
    if (topicIds !== undefined) return await this.#controller.place(topicIds);
    const { cluster, clock } = this.#options;
    // While this node's own heartbeats do not come back from Meta, the silence of the others proves nothing.
    const { count: seen = 0, at = 0 } = this.#heartbeats.get(String(cluster.node)) ?? {};
    const overdueMs = Math.max(0, clock.report().at - at - HEARTBEAT_DUE_MS);
    await this.#controller.round(this.#session, Math.min(seen, this.#heartbeatCount), overdueMs);
  }

  async #sendHeartbeat(): Promise<void> {
    if (this.#isReplaced) return;
    const { meta, random } = this.#options;
    const { key } = this.#guard;
    const changed = this.#changedRow();
    const puts = [this.#nextHeartbeat(), ...(changed === undefined ? [] : [{ key, value: nodeCodec.encode(changed) }])];
    const result = await meta.commit({ id: random.uuid(), guards: [this.#guard], puts });
    if (result.ok) this.#onHeartbeatStored();
    if (result.ok && changed !== undefined) {
      this.#row = changed;
      this.#guard = { key, revision: result.revision };
    }
    if (!result.ok || this.health.impairment !== this.#row?.impaired || this.#mayForgetFailures())
      await this.#register();
  }

  /** The node's row in the same session, if its engine instances have changed or its start has ended. */
  #changedRow(): NodeRow | undefined {
    if (this.#row === undefined) return undefined;
    const { isStarting = false, ...row } = this.#row;
    const instances = this.#options.instances();
    if (row.instances?.join() === instances.join() && isStarting === this.#holdsFormatBack) return undefined;
    return { ...row, instances, ...(this.#holdsFormatBack && { isStarting: true }) };
  }

  #nextHeartbeat(): { readonly key: string; readonly value: Uint8Array } {
    const { cluster, clock } = this.#options;
    const row = { count: this.#heartbeatCount + 1, ...clock.report(), ...this.health.report() };
    return { key: `${HEARTBEATS}${cluster.node}`, value: heartbeatCodec.encode(row) };
  }

  #onHeartbeatStored(): void {
    this.#heartbeatCount++;
    this.health.beat();
  }

  #mayForgetFailures(): boolean {
    const { failures = 0, impaired } = this.#row ?? {};
    const quietMs = this.#options.clock.monotonic() - this.#failedAt;
    return failures > 0 && impaired === undefined && quietMs >= FORGET_FAILURES_MS;
  }

  /**
   * Returns the node's new failure count. The controller increments the count when it declares a node down; this adds a
   * crash that the controller did not notice, or a new impairment.
   */
  #failuresAfter(row: NodeRow | undefined): number {
    const hasCrashed = this.#session === '' && row?.state === 'up';
    const isNewlyImpaired = this.health.impairment !== undefined && this.#row?.impaired === undefined;
    const before = row?.state === 'up' && this.#mayForgetFailures() ? 0 : (row?.failures ?? 0);
    return before + Number(hasCrashed || isNewlyImpaired);
  }

  /** Starts a session, at startup and after the other nodes have declared this one down. */
  async #register(): Promise<void> {
    const { cluster, meta, clock, random, logger } = this.#options;
    const key = `${NODES}${cluster.node}`;
    for (;;) {
      const found = await meta.get(key);
      const row = found && nodeCodec.decode(found.value, key);
      // a disposable broker has a row from its admission until its removal
      const isRemoved = row === undefined ? this.#options.traits?.isDisposable === true : row.state === 'removed';
      if (isRemoved) return this.#refuse(nodeRemovedError(cluster.node));
      if (row !== undefined && this.#session !== '' && !this.#ownSessions.has(row.session))
        return this.#refuse(duplicateNodeError(cluster.node));
      const { impairment } = this.health;
      const isDraining = row?.decommissioning === true || (this.#session !== '' && row?.draining === true);
      const next: NodeRow = {
        session: random.uuid(),
        state: 'up',
        ...this.#profile,
        instances: this.#options.instances(),
        ...(this.#options.version !== undefined && { version: this.#options.version }),
        ...(this.#options.commit !== undefined && { commit: this.#options.commit }),
        ...(this.#listeners !== undefined && { listeners: this.#listeners }),
        ...persistentFieldsOf({
          ...row,
          failures: this.#failuresAfter(row),
          ...(this.#mappedTopics && { mappedTopics: this.#mappedTopics }),
        }),
        ...(row === undefined && mayBeReplacement(this.#options) && { restoring: true }),
        ...(isDraining && { draining: true }),
        ...(impairment !== undefined && { impaired: impairment, unwritable: true }),
      };
      this.#ownSessions.add(next.session);
      const result = await meta.commit({
        id: random.uuid(),
        guards: [{ key, revision: found?.revision ?? 0 }],
        puts: [{ key, value: nodeCodec.encode(next) }, this.#nextHeartbeat()],
      });
      if (!result.ok) continue;
      this.#session = next.session;
      if (impairment !== this.#row?.impaired) {
        if (impairment === undefined) logger.info({ stateOf: 'impairment' }, 'this node can serve again');
        else
          logger.warn({ stateOf: 'impairment', impairment }, 'this node is impaired: other nodes take its shards over');
      }
      if (next.failures !== this.#row?.failures || this.#row?.impaired !== undefined)
        this.#failedAt = clock.monotonic();
      this.#row = next;
      this.#onHeartbeatStored();
      this.#guard = { key, revision: result.revision };
      return;
    }
  }

  /** @throws `error` if called during startup */
  #refuse(error: StorageError): void {
    if (this.#session === '') throw error;
    this.#isReplaced = true;
    this.#options.logger.error({ err: error }, 'this node has stopped serving');
    this.#options.replaced(error);
  }
}

/**
 * Whether a process is currently running as this node. Two heartbeats are required, because the last one of a killed
 * process may arrive late.
 */
export async function isSendingHeartbeats(meta: Meta, node: number, clock: Clock): Promise<boolean> {
  const found = await meta.get(`${NODES}${node}`);
  if (found === undefined || nodeCodec.decode(found.value, found.key).state !== 'up') return false;
  const lastHeartbeat = async (): Promise<number | undefined> => (await meta.get(`${HEARTBEATS}${node}`))?.revision;
  for (let heartbeats = 0; heartbeats < 2; heartbeats++) {
    const before = await lastHeartbeat();
    await sleep({ clock }, 3 * HEARTBEAT_INTERVAL_MS);
    if ((await lastHeartbeat()) === before) return false;
  }
  return true;
}

function mayBeReplacement({ cluster, traits = {} }: MemberOptions): boolean {
  if (!hasRole(traits, 'meta') && !hasRole(traits, 'journal')) return false;
  return [...cluster.nodes()].some(([, { state, isDisposable }]) => state === 'removed' && isDisposable !== true);
}

/** The fields of a node's row that survive restarts. */
function persistentFieldsOf({
  decommissioning,
  restoring,
  failures = 0,
  mappedTopics = [],
}: Partial<NodeRow>): Partial<NodeRow> {
  return {
    ...(decommissioning === true && { decommissioning }),
    ...(restoring === true && { restoring }),
    ...(failures > 0 && { failures }),
    ...(mappedTopics.length > 0 && { mappedTopics }),
  };
}

function nodeRemovedError(node: number): StorageError {
  return new StorageError('INVALID_ARGUMENT', `node ${node} was removed from the cluster`, {
    hint: 'Start it with another node id, and with an empty data directory',
  });
}

function duplicateNodeError(node: number): StorageError {
  return new StorageError('NOT_OWNER', `another process has joined the cluster as node ${node}`, {
    retryable: false,
    hint: 'Give each node an id of its own',
  });
}
