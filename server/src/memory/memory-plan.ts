import { totalmem } from 'node:os';
import { hasRole } from '@robustmq/core/internal/broker';
import type { Config, ConfiguredBroker, ConfiguredEngine, Path } from '@robustmq/core/internal/config';
import { cgroupLimitBytes } from './cgroup-limit.ts';
import {
  MIRROR,
  type PoolSetting,
  poolSettingsOf,
  REQUESTS,
  SECTION_POOLS,
  type SectionPool,
} from './pool-settings.ts';

const MiB = 1024 * 1024;
/** For code, threads, heaps and small caches. */
const RESERVED_BYTES = 256 * MiB;
/** For a Raft member's thread: its heap, buffers and log cache. */
const MEMBER_BYTES = 128 * MiB;
/** The pools' part of the rest. The other part is for connections, topics and garbage. */
const POOL_FRACTION = 0.5;
const SCALE_STEP = 1 / 256;
/** A larger machine's memory is not used as the total: that would lower limits at which AMQP refuses messages. */
const SMALL_MACHINE_BYTES = 2048 * MiB;

interface Pool extends PoolSetting {
  /** The value that the operator has set. */
  readonly explicit?: number | undefined;
}

/**
 * Divides a node's memory total. All limits that are not set explicitly are lowered by one factor, until their sum
 * fits. The factor is fixed at startup, and also applies to pools that are opened later.
 */
export class MemoryPlan {
  /** Undefined on a large machine without a container limit or `memory.totalBytes`. */
  readonly totalBytes: number | undefined;
  readonly #config: Config;
  readonly #containerBytes: number | undefined;
  readonly #reservedBytes: number;
  #scale = 1;

  /** @param constrainedBytes the cgroup's limit: 0, or more than the machine has, if there is none */
  constructor(config: Config, constrainedBytes: number = cgroupLimitBytes(), machineBytes: number = totalmem()) {
    this.#config = config;
    this.#reservedBytes = RESERVED_BYTES + (config.meta.use === 'raft' && hasRole(config, 'meta') ? MEMBER_BYTES : 0);
    this.#containerBytes = constrainedBytes > 0 && constrainedBytes < machineBytes ? constrainedBytes : undefined;
    const isSmall = machineBytes > 0 && machineBytes <= SMALL_MACHINE_BYTES;
    this.totalBytes = config.memory.totalBytes ?? this.#containerBytes ?? (isSmall ? machineBytes : undefined);
    if (this.totalBytes === undefined) return;
    const budget = POOL_FRACTION * (this.totalBytes - this.#reservedBytes - this.#memoryEngineBytes());
    const pools = this.#pools();
    while (this.#scale > 0 && this.#sumOf(pools) > budget) this.#scale -= SCALE_STEP;
  }

  get requestBytes(): number {
    return this.sectionBytes(REQUESTS);
  }

  get mirrorBytes(): number {
    return this.#sizeOf(MIRROR);
  }

  sectionBytes(setting: SectionPool): number {
    return this.#sizeOf(this.#sectionPool(setting));
  }

  /** The instance with the limits to open it with. */
  sized<Instance extends ConfiguredEngine | ConfiguredBroker>(
    section: 'engines' | 'brokers',
    instance: Instance,
  ): Instance {
    if (this.#scale === 1) return instance;
    const lowered = this.#poolsOf(section, instance).filter(({ explicit }) => explicit === undefined);
    const sizes = Object.fromEntries(lowered.map((pool) => [pool.name, this.#sizeOf(pool)]));
    return { ...instance, config: { ...instance.config, ...sizes } };
  }

  warnings(): string[] {
    const [total, container] = [this.totalBytes, this.#containerBytes];
    if (total === undefined) return [];
    const show = (bytes: number): string => `${Math.round(bytes / MiB)} MiB`;
    if (container !== undefined && total > container)
      return [`memory.totalBytes is ${show(total)}, but the container's limit is ${show(container)}. Lower it`];
    const [pools, records] = [this.#sumOf(this.#pools()), this.#memoryEngineBytes()];
    const needed = this.#reservedBytes + pools + records;
    if (needed <= total) return [];
    const detected = container === undefined ? "the machine's memory" : "the container's limit";
    const source = this.#config.memory.totalBytes === undefined ? detected : 'memory.totalBytes';
    return [
      `${source} is ${show(total)}, but the node may need ${show(needed)}: ${show(pools)} for pools, ` +
        `${records > 0 ? `${show(records)} for memory engines, ` : ''}${show(this.#reservedBytes)} for code and heaps. ` +
        'Give it more memory, or lower the limits that are set explicitly',
    ];
  }

  #sumOf(pools: readonly Pool[]): number {
    return pools.reduce((sum, pool) => sum + (pool.times ?? 1) * this.#sizeOf(pool), 0);
  }

  #sizeOf({ explicit, least, full }: Pool): number {
    const step = Math.min(least, MiB);
    return explicit ?? Math.max(least, Math.floor((this.#scale * full) / step) * step);
  }

  #pools(): Pool[] {
    const { engines, brokers, policy, sources = [] } = this.#config;
    const overrides = [policy.defaults, ...policy.rules.map((rule) => rule.overrides)];
    const isUsed = ({ topicSetting }: SectionPool): boolean =>
      !topicSetting || overrides.some((one) => one[topicSetting]);
    const written = new Set([policy.defaults.engine, ...overrides.flatMap(({ engine }) => engine ?? [])]);
    return [
      { ...MIRROR, times: sources.length > 0 ? written.size : 0 },
      ...SECTION_POOLS.filter(isUsed).map((setting) => this.#sectionPool(setting)),
      ...engines.flatMap((engine) => this.#poolsOf('engines', engine)),
      ...brokers.flatMap((broker) => this.#poolsOf('brokers', broker)),
    ];
  }

  #sectionPool(setting: SectionPool): Pool {
    const values: Record<string, unknown> = { ...this.#config[setting.section] };
    return this.#pool(setting, values[setting.name], this.#isSet([setting.section, setting.name]));
  }

  #poolsOf(section: string, instance: ConfiguredEngine | ConfiguredBroker): Pool[] {
    const given = 'givenSettings' in instance ? instance.givenSettings : undefined;
    const isSet = (name: string): boolean => given?.includes(name) ?? this.#isSet([section, instance.name, name]);
    return poolSettingsOf(instance)
      .filter(({ name, follows }) => follows === undefined || isSet(name) || !isSet(follows))
      .map((setting) => ({ ...setting, least: leastOf(setting, instance.config) }))
      .map((setting) => this.#pool(setting, instance.config[setting.name], isSet(setting.name)));
  }

  /** A program that changes a loaded configuration leaves no origin, so any value but the default is explicit too. */
  #pool(setting: PoolSetting, value: unknown, isSet: boolean): Pool {
    return { ...setting, explicit: typeof value === 'number' && (isSet || value !== setting.full) ? value : undefined };
  }

  /** Every node has a memory engine, so it counts only if the configuration sizes it or puts topics there. */
  #memoryEngineBytes(): number {
    const { engines, policy } = this.#config;
    const used = [policy.defaults.engine, ...policy.rules.map(({ overrides }) => overrides.engine)];
    return engines
      .filter(({ source, definition }) => source === 'first-party' && definition.name === 'memory')
      .filter(({ name }) => used.includes(name) || this.#isSet(['engines', name, 'limitBytes']))
      .reduce((sum, { config }) => sum + Number(config.limitBytes), 0);
  }

  #isSet(path: Path): boolean {
    return this.#config.draft.exactOrigin(path).kind !== 'default';
  }
}

function leastOf({ least, full, fits }: PoolSetting, settings: ConfiguredEngine['config']): number {
  if (fits === undefined) return least;
  const [count, name] = fits;
  return Math.min(full, Math.max(least, Math.ceil(count * Number(settings[name] ?? 0))));
}
