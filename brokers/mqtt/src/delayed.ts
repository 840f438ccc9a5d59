/** How MQTT clients request delayed delivery: with the name `$delayed/SECONDS/name`, or with a user property. */

import { DELAY_HEADERS, parseWhen } from '@robustmq/broker-common/internal/delayed';
import type { Message, UserProperty } from '@robustmq/broker-common/internal/mqtt';
import { StorageError, type When } from '@robustmq/core';

const PREFIX = '$delayed/';
/** The target may not begin with `$`: such names are reserved for the server, or not matched by `#`. */
const DELAYED_NAME = /^\$delayed\/(\d{1,10})\/([^$].*)$/s;
const FIELD_OF: ReadonlyMap<string, string> = new Map(
  (['delay', 'at', 'cron', 'timeZone'] as const).map((field) => [DELAY_HEADERS[field], field]),
);

export function isDelayedName(name: string): boolean {
  return name.startsWith(PREFIX);
}

export function isDelayed({ topic, properties }: Message): boolean {
  return isDelayedName(topic) || properties.user?.some(isScheduleProperty) === true;
}

/** The name under which a message will be delivered. Permissions are checked against it. */
export function targetName(name: string): string {
  return isDelayedName(name) ? (DELAYED_NAME.exec(name)?.[2] ?? name) : name;
}

/** The message as it will be delivered, and when. @throws TOPIC_INVALID, INVALID_ARGUMENT */
export function parseDelayed(message: Message): { readonly message: Message; readonly when: When } {
  const [, seconds, topic = message.topic] = DELAYED_NAME.exec(message.topic) ?? [];
  if (topic.startsWith('$'))
    throw new StorageError(
      'TOPIC_INVALID',
      `${message.topic.slice(0, 200)} is not a valid name for a delayed message`,
      {
        hint: 'Write $delayed/SECONDS/name, with a name that does not begin with $',
      },
    );
  const texts: Record<string, string> = seconds === undefined ? {} : { delay: `${seconds}s` };
  const { user = [], ...others } = message.properties;
  for (const [name, value] of user) {
    const field = FIELD_OF.get(name);
    if (field === undefined) continue;
    if (field in texts) throw new StorageError('INVALID_ARGUMENT', `a message specifies its ${field} twice`);
    texts[field] = value;
  }
  const kept = user.filter((property) => !isScheduleProperty(property));
  const properties = kept.length === 0 ? others : { ...others, user: kept };
  return { message: { ...message, topic, properties }, when: parseWhen(texts) };
}

function isScheduleProperty([name]: UserProperty): boolean {
  return name.startsWith('robust.') && FIELD_OF.has(name);
}
