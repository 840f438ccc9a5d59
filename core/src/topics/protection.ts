/** A topic with `protected: true` refuses every request that would delete its records, until that is taken off. */
import type { EngineInfo } from '../engine/instance.ts';
import { FORMAT } from '../membership/format.ts';
import { StorageError } from '../runtime/errors.ts';
import { deletingChanges } from '../settings/deletes-more.ts';
import type { StorageOptions } from '../shard/options.ts';
import type { Topic, TopicOverrides } from '../topic.ts';

/** Nodes of an earlier format ignore the setting, and drop it when they change the topic. */
const PROTECTION_FORMAT = 2;

type Engines = ReadonlyMap<string, EngineInfo>;

/** Call this before the first side effect of a request that deletes records. @throws TOPIC_PROTECTED */
export function refuseIfProtected(topic: Topic | undefined, consequence = 'it cannot be deleted'): void {
  const refusal = protectionRefusal(topic, consequence);
  if (refusal !== undefined) throw refusal;
}

/** @param consequence completes "topic NAME is protected, so" */
export function protectionRefusal(topic: Topic | undefined, consequence: string): StorageError | undefined {
  if (topic?.settings.protected !== true) return undefined;
  return new StorageError('TOPIC_PROTECTED', `topic ${topic.name} is protected, so ${consequence}`, {
    hint: `Take the protection off first, in a change of its own: robust-server topic alter ${topic.name} --protected false`,
  });
}

/** @throws TOPIC_PROTECTED also if `after` is no longer protected */
export function checkProtectedChange(before: Topic, after: Topic, engines: Engines): void {
  const setting = forbiddenSetting(before, after, engines);
  if (setting !== undefined) refuseIfProtected(before, `${setting} cannot be changed in a way that deletes records`);
}

/** The first setting whose change would delete records of a protected topic. */
export function forbiddenSetting(before: Topic, after: Topic, engines: Engines): string | undefined {
  if (before.settings.protected !== true) return undefined;
  const isVolatile = ({ settings }: Topic): boolean => engines.get(settings.engine)?.capabilities.durability === 'none';
  return isVolatile(after) && !isVolatile(before) ? 'engine' : deletingChanges(before, after)[0]?.setting;
}

/** @throws NOT_SUPPORTED if the settings ask for a protection that some node would not enforce */
export function checkProtectionFormat(settings: TopicOverrides, { format }: Pick<StorageOptions, 'format'>): void {
  if (settings.protected !== true || (format?.() ?? FORMAT) >= PROTECTION_FORMAT) return;
  throw new StorageError('NOT_SUPPORTED', `protected needs format ${PROTECTION_FORMAT}, which every node must know`, {
    hint: 'Finish the upgrade. `robust-server status` shows the nodes that the format waits for',
  });
}
