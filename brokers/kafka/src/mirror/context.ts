import {
  type Clock,
  type Logger,
  type Nodes,
  type Random,
  type StorageAdapter,
  StorageError,
  type Topic,
} from '@robustmq/core';
import type { Mirrors } from '@robustmq/core/internal/mirror';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { EngineBudgets } from './engine-budgets.ts';
import { NoAnswer } from './errors.ts';
import type { Finding } from './findings.ts';

/** What the parts of a node's mirror share. */
export interface MirrorContext {
  readonly storage: StorageAdapter;
  readonly mirrors: Mirrors;
  readonly budgets: EngineBudgets;
  readonly nodes?: Nodes | undefined;
  readonly node: { readonly id: number };
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Throws to keep a topic of the source from being mirrored for now. */
  beforeCreate?(source: string): void;
  /** For a source without a registry: finds the topics whose subjects are not here. */
  checkSubjects?(topics: readonly Topic[]): Promise<Finding[]>;
  /** Called before topics of the source are promoted. */
  beforePromotion?(source: string): Promise<void> | undefined;
  /** Returns undefined if the source has no registry. */
  compareSchemas?(
    source: string,
    topics: readonly string[],
    options: { readonly isWholeSource: boolean; readonly isLate?: boolean; readonly signal: AbortSignal },
  ): Promise<Finding[]> | undefined;
  /** Copies what else is stored under a source's old name. It may be called again. */
  beforeRename?(from: string, to: string): Promise<void>;
}

/** Whether this node does the work that one node does for all of these topics. During a failover, two may. */
export function isResponsible({ storage, node }: MirrorContext, topics: readonly Topic[]): boolean {
  const owners = topics.toSorted(byName).map((topic) => storage.ownerOf(topic, 0));
  return owners.find(({ unavailable }) => unavailable === undefined)?.node === node.id;
}

export function byName(a: Topic, b: Topic): number {
  return a.name < b.name ? -1 : 1;
}

export function otherNodes({ storage, node }: MirrorContext): number[] {
  return storage.placement.nodes().flatMap(({ id }) => (id === node.id ? [] : id));
}

/** @throws TOPIC_UNKNOWN; INVALID_ARGUMENT if the topic never was a mirror */
export function mirroredTopic(context: MirrorContext, name: string): Topic {
  const topic = context.storage.topic(name);
  if (topic !== undefined && (topic.mirror ?? topic.promoted)) return topic;
  throw notMirrored(context, name);
}

export function notMirrored({ storage }: MirrorContext, name: string): StorageError {
  const hint = 'To list the mirrors, run: robust-server mirror status';
  if (storage.topic(name) === undefined)
    return new StorageError('TOPIC_UNKNOWN', `there is no topic ${name}`, { hint });
  return new StorageError('INVALID_ARGUMENT', `the topic ${name} is not a mirror`, { hint });
}

/** The topics that are still mirrors, as they are now. */
export function stillMirrored({ storage }: MirrorContext, topics: readonly Topic[]): Topic[] {
  return topics.flatMap(({ id }) => storage.topicById(id) ?? []).filter(({ mirror }) => mirror !== undefined);
}

/** @throws NoAnswer if `who` takes longer, which does not stop its work */
export async function inTime<T>(clock: Clock, ms: number, who: string, answer: Promise<T>): Promise<T> {
  if (ms === Number.POSITIVE_INFINITY || (await settlesWithin(clock, ms, answer))) return answer;
  throw new NoAnswer(`${who} did not answer within ${ms} ms`);
}
