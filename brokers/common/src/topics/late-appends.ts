/** Delayed messages and dead letters are appended long after they were routed, maybe under other MQTT mappings. */

import { RobustError, type Shard, type StorageAdapter, type StoredRecord, type Topic } from '@robustmq/core';
import { brokerServicesOf } from '../services/broker-services.ts';
import {
  type LateRouter,
  LateRouters,
  type NamedRecord,
  type Rerouted,
  type UndatedRecord,
} from '../services/late-router.ts';
import { runsMqtt } from './configured-topics.ts';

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
  const services = brokerServicesOf(storage);
  services.lateRouters ??= new LateRouters();
  return services.lateRouters;
}

/** Waits while the node's MQTT broker is opening. */
async function openRouters(storage: StorageAdapter): Promise<LateRouter[]> {
  const routers = routersOf(storage);
  if (runsMqtt(storage)) await routers.opened.promise;
  return [...routers];
}
