import type { EngineInstance } from '../../engine/instance.ts';
import { StorageError } from '../../runtime/errors.ts';
import { instancesOf } from '../../settings/tiers.ts';
import type { Topic, TopicOverrides } from '../../topic.ts';

/** The annotations with which a queue, or the intake of delayed messages, takes over a topic. */
const CLAIMS = ['robust.hold', 'robust.guarded', 'later.intake'];

/** TOPIC_MIRRORED if the topic is a mirror. For callers that accept a write before they append it. */
export function mirrorRefusal({ name, mirror }: Topic): StorageError | undefined {
  if (mirror === undefined) return undefined;
  return new StorageError('TOPIC_MIRRORED', `topic ${name} is a read-only mirror of the source ${mirror.source}`, {
    hint: `Write to the source, or make the topic writable: robust-server mirror promote ${name}`,
  });
}

/** @throws TOPIC_MIRRORED if the changes add shards to a mirror, or put a queue on it */
export function checkMirrorChanges(topic: Topic, { shards, annotations = {} }: TopicOverrides): void {
  const refusal = mirrorRefusal(topic);
  if (refusal === undefined) return;
  const isClaimed = CLAIMS.some((name) => typeof annotations[name] === 'string');
  if (isClaimed || (shards ?? topic.shards) !== topic.shards) throw refusal;
}

/** @throws NOT_SUPPORTED if a mirror would lose its records, and so its position, in a restart */
export function checkMirrorEngines(topic: Topic, engines: ReadonlyMap<string, EngineInstance>): void {
  if (topic.mirror === undefined) return;
  const volatile = instancesOf(topic.settings).find((name) => engines.get(name)?.capabilities.durability === 'none');
  if (volatile !== undefined)
    throw new StorageError('NOT_SUPPORTED', `the mirror ${topic.name} cannot use ${volatile}, which is not durable`, {
      hint: 'Choose a durable engine for it in a topic rule',
    });
}
