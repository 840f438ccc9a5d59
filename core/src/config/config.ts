import type { NodeRole } from '../broker/roles.ts';
import type { BrokerDefinition } from '../broker.ts';
import type { EngineDefinition } from '../engine.ts';
import type { RestoreCheck } from '../runtime/fs/directory-marker.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import type { StorageTuning } from '../shard/options.ts';
import type { TopicSettings } from '../topic.ts';
import type { AccessValues } from './access-schema.ts';
import type { ClusterValues } from './cluster-schema.ts';
import type { Draft } from './draft.ts';
import type { MetaValues } from './meta-schema.ts';
import type { SourceConfig, SourcesValues } from './sources-schema.ts';
import type { TablesValues } from './tables-schema.ts';
import type { TlsValues } from './tls-schema.ts';

/** A complete, validated configuration, with defaults filled in and plug-ins loaded. */
export interface Config {
  /** The absolute path of the data directory. */
  readonly data: string;
  readonly node: {
    readonly id: number;
    readonly drainTimeoutMs: number;
    readonly zone?: string;
    readonly machine?: string;
    readonly scheduledOn?: string;
    readonly failureTimeoutMs?: number;
    readonly restoreCheck?: RestoreCheck;
    readonly disposable?: boolean;
    readonly removeAfterMs?: number;
    readonly takeOverStoresBefore?: string;
  };
  /** Absent: all roles. */
  readonly roles?: readonly NodeRole[];
  readonly engines: readonly ConfiguredEngine[];
  /** What the Admin API can create instances from. Their `config` has only the settings that were given. */
  readonly engineTemplates?: readonly ConfiguredEngine[];
  /** The enabled brokers. Empty if the node does not have the broker role. */
  readonly brokers: readonly ConfiguredBroker[];
  readonly policy: TopicPolicy;
  readonly admin: {
    readonly host: string;
    readonly port: number;
    readonly tls?: TlsValues;
    readonly insecure?: boolean;
    readonly allowedHosts?: readonly string[];
  };
  readonly access: AccessValues;
  readonly cluster: ClusterValues;
  readonly meta: MetaValues;
  readonly log: { readonly level: LogLevel; readonly format: 'text' | 'json' };
  readonly memory: { readonly requestBytes: number; readonly totalBytes?: number };
  readonly later?: { readonly topic?: string; readonly maxMessages?: number };
  readonly storage: Partial<StorageTuning> & { readonly maxClockStepMs?: number };
  /** At most one of the two is set. `dir` is absolute. */
  readonly snapshots?: {
    readonly dir?: string;
    readonly engine?: string;
    readonly every?: number;
    readonly keep?: number;
    readonly copyArchives?: boolean;
    readonly keepDeleted?: boolean;
  };
  /** `dir` is absolute. */
  readonly tables?: TablesValues;
  readonly sources?: readonly SourceConfig[];
  /** The file it was read from, if any. */
  readonly file: string | undefined;
  /** One line each, for the log. */
  readonly warnings: readonly string[];
  /** The raw values behind the fields above, and the origin of each. */
  readonly draft: Draft;
}

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

export interface ConfiguredEngine {
  /** The instance's name. */
  readonly name: string;
  readonly use: string;
  readonly definition: EngineDefinition;
  /** `first-party`, `package x`, or a file. */
  readonly source: string;
  readonly config: Readonly<Record<string, unknown>>;
  /** For an instance that comes from no file: the settings in `config` that were not filled in from defaults. */
  readonly givenSettings?: readonly string[];
}

export interface ConfiguredBroker {
  readonly name: string;
  readonly use: string;
  readonly definition: BrokerDefinition;
  readonly source: string;
  readonly config: Readonly<Record<string, unknown>>;
}

/** The part of the draft that core's own schema describes, after validation. */
export interface CoreValues {
  readonly data: string;
  readonly node: Config['node'];
  readonly roles: readonly NodeRole[];
  readonly engines: Readonly<Record<string, { readonly use: string } & Readonly<Record<string, unknown>>>>;
  readonly engineTemplates?: CoreValues['engines'];
  readonly topics: readonly ({ readonly match: string } & Readonly<Record<string, unknown>>)[];
  readonly defaults: TopicSettings;
  readonly autoCreateTopics: boolean;
  readonly brokers: Readonly<
    Record<string, { readonly use?: string; readonly enabled: boolean } & Readonly<Record<string, unknown>>>
  >;
  readonly admin: Config['admin'];
  readonly access: AccessValues;
  readonly cluster: ClusterValues;
  readonly meta: MetaValues;
  readonly log: Config['log'];
  readonly memory: Config['memory'];
  readonly later: NonNullable<Config['later']>;
  readonly storage: Config['storage'];
  readonly snapshots?: Config['snapshots'];
  readonly tables?: TablesValues;
  readonly sources?: SourcesValues;
}
