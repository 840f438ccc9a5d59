/** Decides whether `topic create` gives a topic the MQTT name of the same spelling. */

import { brokerServicesOf } from '@robustmq/broker-common/internal/services';
import { configurationOf, mayReadAndWrite } from '@robustmq/broker-common/internal/topics';
import type { Principal } from '@robustmq/core';
import type { AdminContext } from '../../admin/context.ts';

/** Why the new topic gets no MQTT name, as a warning for its creator. Undefined if it gets the name. */
export async function mqttNameWarning(
  context: AdminContext,
  creator: Principal | undefined,
  name: string,
): Promise<string | undefined> {
  const storage = context.storage();
  if (storage.topic(name) !== undefined || configurationOf(storage, name).isMapped) return undefined;
  const reason = await reasonAgainst(context, creator, name);
  return (
    reason &&
    `the topic gets no MQTT name, because ${reason}. To store the MQTT messages for ${name} in it, add the mapping { match: ${name}, topic: ${name} }`
  );
}

/** A report: what uses the name on this node. `null` if the node has no MQTT broker. */
export async function mqttNameUse(context: AdminContext, name: string): Promise<{ user?: string } | null> {
  const names = brokerServicesOf(context.storage()).catchAllNames;
  if (names === undefined) return null;
  const user = await names.userOf(name);
  return user === undefined ? {} : { user };
}

async function reasonAgainst(
  context: AdminContext,
  creator: Principal | undefined,
  name: string,
): Promise<string | undefined> {
  const catchAll = brokerServicesOf(context.storage()).catchAllNames?.topic;
  const topics = (): string[] => (catchAll === undefined ? [] : [catchAll]);
  const resource = { type: 'mqtt-topic', name, topics, isMqttOnly: () => true } as const;
  if (creator !== undefined && !mayReadAndWrite(context.access, creator, resource))
    return 'you may not read and write that name';
  const { answers, silent } = await context.reports.all(mqttNameUse, name);
  const uses = answers.flatMap(({ answer }) => answer ?? []);
  if (uses.length === 0 && silent !== undefined) return 'no node with the MQTT broker has answered';
  const user = uses.find((use) => use.user !== undefined)?.user;
  return user && `${user} uses that name`;
}
