/** The annotations that travel with an archive, because the brokers would otherwise ignore its records. Pure. */

import { getTopicHold, holdAnnotations } from '../settings/hold.ts';
import type { Topic } from '../topic.ts';

/** Which topics have retained messages, which do not take their MQTT name, and which wait for their AMQP queue. */
const RETAINED = /^(mqtt\.(retained|leaves-name)|queue\.created-for-dead-letters$|robust\.queue-name$)/;

export function retainedAnnotations({ annotations = {} }: Pick<Topic, 'annotations'>): Topic['annotations'] {
  return Object.fromEntries(Object.entries(annotations).filter(([name]) => RETAINED.test(name)));
}

/** A queue's claim on the topic, which waits for that queue after a restore. Undefined if no queue holds it. */
export function claimAnnotations(topic: Pick<Topic, 'annotations'>): Topic['annotations'] {
  const hold = getTopicHold(topic);
  if (hold === undefined) return undefined;
  const kept = Object.entries(topic.annotations ?? {}).filter(([name]) => hold.keeps?.includes(name));
  const held = Object.entries(holdAnnotations({ ...hold, isRestored: true }));
  return Object.fromEntries([...kept, ...held.map(([name, value]) => [name, String(value)])]);
}
