/** Converts reply-to, which is a queue's name in 0-9-1 and an address in 1.0. */
import { REPLY_TOPIC_HEADER, TOPIC_EXCHANGE } from '../bridge/names.ts';
import type { Message, Properties } from '../model/message.ts';
import { REPLY_TO } from '../topology/reply-names.ts';
import { queueAddress, tryParseAddress } from './address.ts';
import { sectionOf, sectionsOf, withBody } from './sections.ts';
import { CODE, Fields } from './values.ts';

/** The reply-to for a 0-9-1 consumer. An address that is not a queue's stays as it is. */
export function replyQueueOf(replyTo: string | undefined): string | undefined {
  const address = replyTo === undefined ? undefined : tryParseAddress(replyTo);
  return address?.kind === 'queue' && address.queue !== REPLY_TO ? address.queue : replyTo;
}

/** The reply-to for a 1.0 receiver. In a message from MQTT, `replyTo` is a routing key on `amq.topic`. */
export function replyAddressOf({ replyTo, headers }: Properties): string | undefined {
  // a name that is not UTF-8 has no address
  if (!replyTo || /\p{Surrogate}/u.test(replyTo)) return replyTo;
  const key = headers?.get(REPLY_TOPIC_HEADER);
  if (key?.type === 'S' && Buffer.from(key.value).toString() === replyTo)
    return `/exchanges/${TOPIC_EXCHANGE}/${encodeURIComponent(replyTo)}`;
  return replyTo.startsWith('/') && tryParseAddress(replyTo) !== undefined ? replyTo : queueAddress(replyTo);
}

/** The reply-to as the publisher wrote it. */
export function publishedReplyTo({ properties: { replyTo }, sections, body }: Message): string | undefined {
  if (replyTo === undefined || sections === undefined) return replyTo;
  try {
    const bytes = withBody(sections, body);
    return new Fields(sectionOf(bytes, sectionsOf(bytes), CODE.properties)).text(4);
  } catch {
    // the sections of a record that another protocol wrote may not match its body
    return replyTo;
  }
}
