/** Delayed messages and dead letters are appended long after they were routed, maybe under other MQTT mappings. */

import {
  type RecordToWrite,
  RobustError,
  type Shard,
  type StorageAdapter,
  type StoredRecord,
  type Topic,
} from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { runsMqtt } from './configured-topics.ts';

export type UndatedRecord = Omit<RecordToWrite, 'timestamp'>;

export interface NamedRecord {
  readonly topic: Topic;
  readonly record: UndatedRecord;
  readonly name: string;
}

export interface Rerouted {
  readonly topic: Topic;
  readonly record: UndatedRecord;
  readonly isMapped: true | undefined;
}

/** The mappings of one MQTT broker. */
export interface LateRouter {
  /** Whether the topic is or was the catch-all topic or the target of a mapping. */
  knows(topic: Topic): boolean;
  /** The record's MQTT name if it is appended now, or if it is stored at `place`. */
  nameOf(
    topic: Topic,
    record: UndatedRecord,
    place?: { readonly shard: Shard; readonly offset: number },
  ): string | undefined;
  /** @throws if the name's topic cannot be created */
  reroute(message: NamedRecord): Promise<Rerouted | undefined>;
}

/** Those of the node's MQTT brokers. A service of the storage. */
class LateRouters extends Set<LateRouter> {
  readonly opened: PromiseWithResolvers<void> = Promise.withResolvers();
}

export function addLateRouter(storage: StorageAdapter, router: LateRouter): void {
  routersOf(storage).add(router).opened.resolve();
}

/** Routes a message again if its record would no longer have its name. Undefined if it would. */
export async function rerouted(storage: StorageAdapter, message: NamedRecord): Promise<Rerouted | undefined> {
  const { topic, record, name } = message;
  const routers = await openRouters(storage);
  if (routers.some((router) => router.nameOf(topic, record) === name)) return undefined;
  return (routers.find((router) => router.knows(topic)) ?? routers[0])?.reroute(message);
}

/** Gives the shard's stored records their MQTT names. */
export async function mqttNamesIn(
  storage: StorageAdapter,
  shard: Shard,
): Promise<(record: StoredRecord) => string | undefined> {
  const routers = await openRouters(storage);
  const router = routers.find((each) => each.knows(shard.topic)) ?? routers[0];
  return (record) => router?.nameOf(shard.topic, record, { shard, offset: record.offset });
}

/** @throws RETRY_LOSES_NAME if the record would have no MQTT name in the topic, or another one than `name` */
export async function requireName(
  storage: StorageAdapter,
  topic: Topic,
  record: UndatedRecord,
  name: string | undefined,
): Promise<void> {
  const names = (await openRouters(storage)).map((router) => router.nameOf(topic, record));
  if (names.length > 0 && !names.some((now) => now !== undefined && now === (name ?? now)))
    throw new RobustError(
      'RETRY_LOSES_NAME',
      `the MQTT mappings no longer store this message's name in ${topic.name}`,
      {
        hint: 'Publish the message again and drop the letter, or retry it with the earlier mappings',
      },
    );
}

function routersOf(storage: StorageAdapter): LateRouters {
  return (
    servicesOf(storage).brokers.get(LateRouters) ?? servicesOf(storage).brokers.set(LateRouters, new LateRouters())
  );
}

/** Waits while the node's MQTT broker is opening. */
async function openRouters(storage: StorageAdapter): Promise<LateRouter[]> {
  const routers = routersOf(storage);
  if (runsMqtt(storage)) await routers.opened.promise;
  return [...routers];
}
