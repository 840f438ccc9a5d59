import { hasRole, type Impairment, type NodeTraits } from '../../broker/roles.ts';
import type { Nodes } from '../../broker.ts';
import { isUnhealthy } from '../../engine/health.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { Cluster } from '../../membership/cluster.ts';
import { HEARTBEAT_INTERVAL_MS, type HealthReport, type HeartbeatRow } from '../../membership/rows.ts';
import type { Clock } from '../../runtime/world.ts';
import { cutOffNodes } from './cut-off.ts';
import { DiskWatch } from './disk-watch.ts';
import { DEFAULT_FAILURE_TIMEOUT_MS, FailureTimeout, MAX_TIMEOUT_FACTOR } from './failure-timeout.ts';
import { LinkWatch } from './link-watch.ts';

/**
 * A symptom counts once it was seen at this many ticks in a row: the reports of one failure do not all arrive at once.
 */
const CONFIRM_TICKS = 3;
/** An impairment ends after this many ticks without its symptom. */
const RECOVER_TICKS = 10;
/** Only nodes whose heartbeat arrived within this many ticks are used for comparison. The others may be dead. */
const FRESH_TICKS = 4;

export interface NodeHealthOptions {
  readonly cluster: Cluster;
  readonly clock: Clock;
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly traits?: NodeTraits;
  readonly pings?: Pick<Nodes, 'call' | 'serve'>;
  readonly failureTimeoutMs?: number;
  readonly isStarting?: () => boolean;
}

/** Decides whether this node can serve, from its own probes and the heartbeats of the others. */
export class NodeHealth {
  readonly #options: NodeHealthOptions;
  readonly #timeout: FailureTimeout;
  readonly #disk: DiskWatch | undefined;
  readonly #links: LinkWatch | undefined;
  readonly #heartbeats = new Map<number, { readonly row: HeartbeatRow; readonly tick: number }>();
  readonly #slowDisk = new Symptom(RECOVER_TICKS);
  readonly #cutOff = new Symptom(RECOVER_TICKS);
  readonly #stale = new Symptom(1);
  #ticks = 0;
  #tickedAt: number | undefined;
  #heartbeatTick = 0;
  #isAnnounced = false;

  constructor(options: NodeHealthOptions) {
    const { clock, engines, pings, traits = {} } = options;
    const { failureTimeoutMs = DEFAULT_FAILURE_TIMEOUT_MS, isStarting = () => false } = options;
    this.#options = options;
    this.#timeout = new FailureTimeout(failureTimeoutMs, clock, isStarting);
    const replicated = [...engines.values()].flatMap(({ engine }) => engine.replication ?? []);
    const probe = (): Promise<unknown> => Promise.allSettled(replicated.map((one) => one.probeDisk()));
    this.#disk = replicated.length > 0 && hasRole(traits, 'journal') ? new DiskWatch(clock, probe) : undefined;
    this.#links =
      pings &&
      new LinkWatch(pings, MAX_TIMEOUT_FACTOR * failureTimeoutMs, (caller) => ({
        hasMeta: this.#hasMeta,
        cannotReachCaller: this.#isUnreachable(caller),
      }));
  }

  get impairment(): Impairment | undefined {
    if (this.#cutOff.isOn) return 'network';
    return this.#slowDisk.isOn || this.#refusesWrites() ? 'disk' : undefined;
  }

  /** This node can reach Meta, but its connections to or from other nodes are broken. */
  get isCutOff(): boolean {
    return this.#cutOff.isOn;
  }

  /** The disk hangs, or is far slower than those of the other nodes. */
  get hasSlowDisk(): boolean {
    return this.#slowDisk.isOn;
  }

  /**
   * True if this node cannot reach Meta while the rest of the cluster probably can, so its view of shard owners may be
   * outdated.
   */
  get isStale(): boolean {
    return this.#stale.isOn;
  }

  /** The health data to include in the next heartbeat. */
  report(): HealthReport {
    const unreachable = this.#unreachable();
    return {
      timeoutMs: this.#timeout.ms,
      ...(this.#disk !== undefined && { diskMs: this.#disk.typicalMs }),
      ...(unreachable.length > 0 && { unreachable }),
    };
  }

  /** Call this when Meta has stored a heartbeat of this node. */
  beat(): void {
    this.#timeout.beat();
    this.#heartbeatTick = this.#ticks;
  }

  /** Call this when a heartbeat of any node arrives, and with `undefined` when its row is deleted. */
  onHeartbeat(node: number, row: HeartbeatRow | undefined): void {
    if (row === undefined) this.#heartbeats.delete(node);
    else this.#heartbeats.set(node, { row, tick: this.#ticks });
  }

  /** Called every {@link HEARTBEAT_INTERVAL_MS}, whether or not Meta answers. */
  tick(): void {
    const { cluster, clock } = this.#options;
    const now = clock.monotonic();
    this.#disk?.tick(Math.max(0, now - (this.#tickedAt ?? now) - HEARTBEAT_INTERVAL_MS));
    this.#tickedAt = now;
    this.#ticks++;
    this.#links?.tick(this.#peers(), (node) => this.#heartbeats.get(node)?.tick === this.#ticks - 1);
    const fresh = [...this.#heartbeats].flatMap(([node, { row, tick }]) =>
      this.#ticks - tick <= FRESH_TICKS && cluster.stateOf(node) === 'up' ? { node, ...row } : [],
    );
    const peersMs = fresh.flatMap(({ node, diskMs }) => (node === cluster.node ? [] : (diskMs ?? [])));
    this.#slowDisk.observe(this.#disk?.isSlow(peersMs) === true);
    const connectivity = fresh.map(({ node, unreachable = [] }) => ({
      node,
      unreachable,
      isBroker: cluster.isUpAs(node, 'broker'),
      isImpaired: cluster.impairmentOf(node) !== undefined,
      isDisposable: cluster.isDisposable(node),
    }));
    const seesOwnHeartbeats = fresh.some(({ node }) => node === cluster.node);
    this.#cutOff.observe(seesOwnHeartbeats ? cutOffNodes(connectivity).includes(cluster.node) : this.#isToldCutOff());
    this.#stale.observe(!this.#hasMeta && this.#othersMayHaveMeta());
  }

  close(): void {
    this.#links?.close();
  }

  /** The nodes to ping. Each node begins after its own id, so that not all send their large pings to the same ones. */
  #peers(): number[] {
    const { cluster } = this.#options;
    const announced = cluster.living().flatMap(({ id, listeners }) => (Object.keys(listeners).length > 0 ? id : []));
    // a node that was declared down still needs its pings to learn that it is isolated
    this.#isAnnounced ||= announced.includes(cluster.node);
    if (!this.#isAnnounced) return [];
    return [...announced.filter((id) => id > cluster.node), ...announced.filter((id) => id < cluster.node)];
  }

  /**
   * Whether most members answer that they cannot reach this node. A node that receives no large packets may still store
   * its heartbeats in Meta, but cannot read the reports of the others there.
   */
  #isToldCutOff(): boolean {
    const members = [...(this.#links?.links() ?? [])].filter(([node]) => !this.#options.cluster.isDisposable(node));
    return 2 * members.filter(([, link]) => link.hasMeta && link.cannotReachCaller).length > members.length;
  }

  get #hasMeta(): boolean {
    return (this.#ticks - this.#heartbeatTick) * HEARTBEAT_INTERVAL_MS <= this.#timeout.settingMs;
  }

  /**
   * False when Meta is down for all nodes. No shard can change owner then, so this node's view is as current as any
   * other's.
   */
  #othersMayHaveMeta(): boolean {
    const links = [...(this.#links?.links() ?? [])];
    const unreachable = this.#unreachable();
    const members = links.filter(([node]) => !this.#options.cluster.isDisposable(node));
    return (
      2 * members.filter(([node]) => unreachable.includes(node)).length > members.length ||
      links.some(([node, { hasMeta }]) => hasMeta && !unreachable.includes(node))
    );
  }

  #unreachable(): number[] {
    return [...(this.#links?.links().keys() ?? [])].filter((node) => this.#isUnreachable(node));
  }

  #isUnreachable(node: number): boolean {
    const { missed = 0, missedAwake = 0 } = this.#links?.links().get(node) ?? {};
    // a raised timeout allows for overload, which would delay the heartbeats too
    if (missedAwake * HEARTBEAT_INTERVAL_MS > this.#timeout.settingMs) return true;
    const timeoutMs = Math.max(this.#timeout.ms, this.#heartbeats.get(node)?.row.timeoutMs ?? 0);
    return missed * HEARTBEAT_INTERVAL_MS > timeoutMs;
  }

  /** An owner's own disk is part of each quorum, so its shards accept no records while that disk is full or broken. */
  #refusesWrites(): boolean {
    return [...this.#options.engines.values()].some(
      ({ capabilities, health }) => capabilities.durability === 'quorum' && isUnhealthy(health),
    );
  }
}

/** A health condition with hysteresis: it turns on or off only after several consecutive ticks agree. */
class Symptom {
  isOn = false;
  readonly #recoverTicks: number;
  #contraryTicks = 0;

  constructor(recoverTicks: number) {
    this.#recoverTicks = recoverTicks;
  }

  observe(isSeen: boolean): void {
    this.#contraryTicks = isSeen === this.isOn ? 0 : this.#contraryTicks + 1;
    if (this.#contraryTicks < (this.isOn ? this.#recoverTicks : CONFIRM_TICKS)) return;
    this.isOn = isSeen;
    this.#contraryTicks = 0;
  }
}
