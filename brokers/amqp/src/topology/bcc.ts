import type { Message } from '../model/message.ts';
import type { KnownQueue } from './catalog.ts';
import { textOf } from './fields.ts';

/**
 * Removes the `BCC` header from a routed message. Other protocols can read whatever is stored, so its keys are kept
 * only if one of the queues dead-letters by the original routing keys.
 */
export function withoutBcc(message: Message, queues: readonly KnownQueue[]): Message {
  const bcc = message.properties.headers?.get('BCC');
  if (bcc === undefined) return message;
  const headers = new Map(message.properties.headers);
  headers.delete('BCC');
  const stored = { ...message, properties: { ...message.properties, headers } };
  if (bcc.type !== 'A' || !queues.some(deadLettersByOriginalKeys)) return stored;
  return { ...stored, bccKeys: bcc.value.flatMap((field) => textOf(field) ?? []) };
}

function deadLettersByOriginalKeys({ identity: { arguments: table } }: KnownQueue): boolean {
  return table.has('x-dead-letter-exchange') && !table.has('x-dead-letter-routing-key');
}
