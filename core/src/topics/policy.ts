import type { TopicOverrides, TopicSettings } from '../adapter.ts';
import { NO_TABLE } from './table-settings.ts';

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
}

/** Values by setting path, such as `retention.ms`. */
export type HeldSettings = ReadonlyMap<string, unknown>;

export interface PolicyWithHolds extends TopicPolicy {
  /** By topic name, the values from previous rules that apply instead of those of these rules and defaults. */
  readonly held?: ReadonlyMap<string, HeldSettings>;
}

/** The origin of a held setting. */
export const HELD_ORIGIN = 'previous rules';

/** The default: a payload of 8 MiB plus overhead. An engine with a lower limit reduces it. */
export const DEFAULT_MESSAGE_BYTES = 8_454_144;

export const DEFAULT_SEGMENT_MS = 86_400_000;

/** Adds the engines' batch size limits to the policy. */
export function policyFor(
  policy: TopicPolicy,
  engines: ReadonlyMap<string, { readonly capabilities: { readonly maxBatchBytes: number } }>,
): TopicPolicy {
  return { ...policy, batchBytesOf: (instance) => engines.get(instance)?.capabilities.maxBatchBytes };
}

export interface TopicRule {
  /** A glob over the topic name: `*` matches any number of characters, `?` matches one. */
  readonly match: string;
  readonly overrides: TopicOverrides;
}

/** The defaults and each rule's settings, with a name for messages. */
export function settingsOfPolicy({ defaults, rules }: TopicPolicy): (readonly [name: string, TopicOverrides])[] {
  // a default interval or retention alone gives no topic a table
  const { table, ...others } = defaults;
  const withoutTable = table?.schema === undefined ? others : { ...others, table: { ...table, to: NO_TABLE } };
  return [
    ['the defaults', table?.to === undefined ? withoutTable : defaults],
    ...rules.map(({ match, overrides }) => [`topic rule ${match}`, overrides] as const),
  ];
}
