/** A topic is a name and settings for one or more shards. */

import type { Promoted, TopicMirror } from './broker/mirrored.ts';

export interface Topic {
  /** Letters, digits, `.`, `_`, `-`; 1 to 249 characters; not `.` or `..`. */
  readonly name: string;
  /** A UUID that no other topic gets. A deleted topic that can be restored may return with it. */
  readonly id: string;
  readonly shards: number;
  /** True for topics in which brokers store their own state. Clients can at most read them. */
  readonly internal: boolean;
  /**
   * The effective settings: the topic's own override those of the first matching rule, which override the cluster
   * defaults.
   */
  readonly settings: TopicSettings;
  /**
   * Where each setting in `settings` comes from, by its path (`retention.ms`): `topic`, `rule orders.*`, `default`, or
   * `source NAME` on a mirror.
   */
  readonly origins: Readonly<Record<string, string>>;
  /**
   * Settings that a protocol stores with the topic for its clients. Each name starts with the protocol's name
   * (`kafka.min.insync.replicas`). Only those that start with `robust.` have an effect.
   */
  readonly annotations?: Readonly<Record<string, string>>;
  /** Set while the topic is a read-only copy of a topic in another cluster. */
  readonly mirror?: TopicMirror;
  /** Set if the topic was a mirror. */
  readonly promoted?: Promoted;
  /** @internal Set once the topic has been deleted and kept, or a removal has been undone. */
  readonly undo?: UndoState;
}

/** @internal See `topics/kept-topics.ts`. */
export interface UndoState {
  /** Counts the re-creations and undos. Each shard applies the latest one. */
  readonly turn: number;
  /** The wall time since which it is deleted. */
  readonly deletedAt?: number;
  /** The wall time of the latest undo, and for how long its records had been removed. */
  readonly undone?: { readonly at: number; readonly afterMs: number };
  /** Set if the latest turn is a re-creation by a client, with what an undo puts back. */
  readonly recreated?: {
    readonly deletedAt: number;
    readonly annotations?: TopicOverrides['annotations'];
    /** By the path of a setting. */
    readonly limits: Readonly<Record<string, number>>;
  };
}

/** A topic's name with each `.` replaced by `_`, as in Kafka's metric names. */
export function flatName(name: string): string {
  return name.replaceAll('.', '_');
}

/** Documented under "Topics" in docs/configuration.md. */
export interface TopicSettings {
  /** The engine instance on which new segments are created. */
  readonly engine: string;
  /** Per-topic settings for that engine. */
  readonly engineSettings: Readonly<Record<string, unknown>>;
  /** Number of shards; it can grow. */
  readonly shards: number;
  readonly retention: {
    /** Segments whose newest append is older than this are deleted; -1: never. */
    readonly ms: number;
    /** Bytes a shard may keep; -1: no limit. */
    readonly bytes: number;
  };
  readonly segment: {
    /** An open segment is sealed when it reaches this size. */
    readonly bytes: number;
    /** An open segment is sealed when it reaches this age. */
    readonly ms: number;
  };
  /** Requests that would delete the topic or its records are refused. Its own retention still applies. */
  readonly protected?: boolean;
  /** `delete`: apply retention. `compact`: keep the newest record of each key. `compact,delete`: both. */
  readonly cleanup: 'delete' | 'compact' | 'compact,delete';
  /** How long a compacted topic keeps a tombstone. */
  readonly deleteRetentionMs: number;
  /** The minimum age of a record before compaction may remove it. */
  readonly minCompactionLagMs: number;
  /** Compaction is due once a record has waited this long, regardless of the dirty ratio. Absent: no limit. */
  readonly maxCompactionLagMs?: number;
  /** A compacted topic is compacted once this share of its bytes is new. */
  readonly minDirtyRatio: number;
  /** The maximum size of one batch, as the client sent it. */
  readonly maxMessageBytes: number;
  /**
   * The schema registry subject that values must conform to; `%t` stands for the topic's name. Absent or `none`: any
   * value is accepted.
   */
  readonly valueSchema?: string;
  /** Like `valueSchema`, for keys. */
  readonly keySchema?: string;
  /** Whether keys and values start with a schema id, as Confluent's serializers write it. Absent: `any`. */
  readonly schemaFraming?: 'any' | 'confluent' | 'plain';
  /** A record without an expiry of its own expires this long after its timestamp. Absent or -1: never. */
  readonly messageTtlMs?: number;
  /** The topic that receives messages that consumers failed to process. */
  readonly deadLetterTopic?: string;
  /** The number of failed deliveries after which a message is given up. Absent: 5. */
  readonly maxDeliveries?: number;
  /** Where and when sealed segments are archived. */
  readonly archive: {
    /** The target engine instance; `none` disables archiving. */
    readonly to: string;
    /** A segment is archived this long after its newest append. */
    readonly after: number;
    /**
     * Every record can be restored from the archive this many ms after its append. It replaces `after`. Absent in the
     * settings of a topic to which it does not apply.
     */
    readonly within?: number;
    /** A copy is kept on the topic's own engine, for readers, until this long after the segment's newest append. */
    readonly keepLocal: number;
    /** Colder tiers after `to`, in order of increasing age. Ignored while `to` is `none`. */
    readonly tiers?: readonly ArchiveTier[];
  };
  /** Copies the topic into an Iceberg table. Absent: no table. */
  readonly table?: {
    /** `directory` (the default), an engine instance on an object store, or `none`. */
    readonly to?: string;
    /** The interval between commits, in ms. Absent: a minute. */
    readonly every?: number;
    /** A day's rows are dropped this many ms after the day's end. Absent or -1: never. */
    readonly retention?: number;
    /** The subject that types the table if the topic has no `valueSchema`. It rejects no record. */
    readonly schema?: string;
  };
}

export interface ArchiveTier {
  /** The tier's engine instance. */
  readonly to: string;
  /** A segment moves to the tier this long after its newest append. */
  readonly after: number;
}

/** `archive.to` of a topic that is not archived. */
export const NO_ARCHIVE = 'none';

/**
 * Settings as a user sets them on a topic: any part of {@link TopicSettings}; `null` removes what the topic had set.
 */
export interface TopicOverrides {
  readonly engine?: string | null;
  readonly engineSettings?: Readonly<Record<string, unknown>> | null;
  /** An existing topic's shard count can only grow. */
  readonly shards?: number | null;
  readonly retention?: { readonly ms?: number | null; readonly bytes?: number | null };
  readonly segment?: { readonly bytes?: number | null; readonly ms?: number | null };
  readonly protected?: boolean | null;
  readonly cleanup?: TopicSettings['cleanup'] | null;
  readonly deleteRetentionMs?: number | null;
  readonly minCompactionLagMs?: number | null;
  readonly maxCompactionLagMs?: number | null;
  readonly minDirtyRatio?: number | null;
  readonly maxMessageBytes?: number | null;
  readonly valueSchema?: string | null;
  readonly keySchema?: string | null;
  readonly schemaFraming?: NonNullable<TopicSettings['schemaFraming']> | null;
  readonly messageTtlMs?: number | null;
  readonly deadLetterTopic?: string | null;
  readonly maxDeliveries?: number | null;
  readonly archive?: {
    readonly to?: string | null;
    readonly after?: number | null;
    /** -1 turns off an inherited value. */
    readonly within?: number | null;
    readonly keepLocal?: number | null;
    /** Replaces the whole list. */
    readonly tiers?: readonly ArchiveTier[] | null;
  };
  readonly table?: {
    readonly to?: string | null;
    readonly every?: number | null;
    readonly retention?: number | null;
    readonly schema?: string | null;
  };
  /** Merged into {@link Topic.annotations}; `null` removes an entry. */
  readonly annotations?: Readonly<Record<string, string | null>>;
}
