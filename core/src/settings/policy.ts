import type { EngineInfo } from '../engine/instance.ts';
import type { TopicOverrides, TopicSettings } from '../topic.ts';
import { internalEngine } from './internal.ts';

/**
 * The topic rules and defaults from the configuration. The first matching rule overrides `defaults`, setting by
 * setting.
 */
export interface TopicPolicy {
  readonly rules: readonly TopicRule[];
  /** The cluster default: every setting has a value. */
  readonly defaults: TopicSettings;
  /** Whether a topic is created when a client first uses it. */
  readonly autoCreate: boolean;
  /** An engine instance's batch size limit, for topics that do not set `maxMessageBytes`. */
  batchBytesOf?(instance: string): number | undefined;
  /** Whether an engine instance loses its records when its node stops. */
  isVolatile?(instance: string): boolean;
  /** The instance that replaces a volatile default engine for a durable topic. */
  durableEngine?(): string;
}

/** The default: a payload of 8 MiB plus overhead. An engine with a lower limit reduces it. */
export const DEFAULT_MESSAGE_BYTES = 8_454_144;

export const DEFAULT_SEGMENT_MS = 86_400_000;
export const DEFAULT_SEGMENT_BYTES = 134_217_728;
export const DEFAULT_DELETE_RETENTION_MS = 86_400_000;

/** Adds what resolving a topic needs to know about the engines. */
export function policyFor(policy: TopicPolicy, engines: ReadonlyMap<string, EngineInfo>): TopicPolicy {
  return {
    ...policy,
    batchBytesOf: (instance) => engines.get(instance)?.capabilities.maxBatchBytes,
    isVolatile: (instance) => engines.get(instance)?.capabilities.durability === 'none',
    durableEngine: () => {
      const hasJournal = engines.values().some(({ capabilities }) => capabilities.durability === 'quorum');
      return internalEngine(engines, policy.defaults.engine, hasJournal);
    },
  };
}

export interface TopicRule {
  /** A glob over the topic name: `*` matches any number of characters, `?` matches one. */
  readonly match: string;
  readonly overrides: TopicOverrides;
}
