/**
 * Converts an AMQP 1.0 message to the shared model. 0-9-1 consumers get what RabbitMQ would give them; 1.0 receivers
 * get the original bytes.
 */
import { isUtf8 } from 'node:buffer';
import { MAX_SECTIONS } from '../limits.ts';
import type { FieldValue, Message, Properties } from '../model/message.ts';
import { headersOf } from './annotations.ts';
import { decodeError } from './condition.ts';
import { isShortString, longOf, secondsOf, toFieldValue, urnOf } from './field-values.ts';
import { replyQueueOf } from './reply-to.ts';
import { sectionOf, sectionsOf, withoutBody } from './sections.ts';
import { CODE, Fields, type TypedValue } from './values.ts';

/** The `type` of a message whose body consists of encoded AMQP 1.0 sections. */
export const ENCODED_BODY = 'amqp-1.0';

export interface ReceivedMessage extends Omit<Message, 'exchange' | 'routingKey'> {
  readonly to: string | undefined;
  readonly subject: string | undefined;
}

/** @throws amqp:decode-error, amqp:link:message-size-exceeded */
export function readMessage(bytes: Buffer, maxSections: number = MAX_SECTIONS): ReceivedMessage {
  const sections = sectionsOf(bytes, maxSections);
  const header = new Fields(sectionOf(bytes, sections, CODE.header));
  const fields = new Fields(sectionOf(bytes, sections, CODE.properties));
  const headers = headersOf(bytes, sections);
  const type = sections.isPlain ? typeOf(headers.get('x-basic-type')) : ENCODED_BODY;
  if (type !== undefined) headers.delete('x-basic-type');
  const priority = header.uint(1);
  if (priority !== undefined && priority > 255) throw decodeError('a priority is at most 255');
  const user = fields.binary(1);
  const properties = withoutUndefined({
    deliveryMode: header.flag(0) ? 2 : 1,
    priority,
    expiration: header.uint(2)?.toString(),
    messageId: idOf(fields.any(0), 'x-message-id', headers),
    userId: user?.length && isUtf8(user) ? asShortString(user.toString()) : undefined,
    replyTo: asShortString(replyQueueOf(fields.text(4))),
    correlationId: idOf(fields.any(5), 'x-correlation-id', headers),
    contentType: asShortString(fields.text(6)),
    contentEncoding: asShortString(fields.text(7)),
    timestamp: secondsOf(fields.any(9)),
    appId: asShortString(fields.text(10)),
    type,
    headers: headers.size > 0 ? headers : undefined,
  });
  if (user?.length && properties.userId === undefined) throw decodeError('user-id must be the name of a user');
  return {
    to: fields.text(2),
    subject: fields.text(3),
    properties,
    body: bytes.subarray(sections.body.at, sections.body.end),
    sections: withoutBody(bytes, sections),
  };
}

function withoutUndefined(all: { [Name in keyof Properties]: Properties[Name] | undefined }): Properties {
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}

/**
 * Converts a message id or correlation id to a short string. An id that cannot be converted is stored in `headers`
 * under the name `header` instead.
 */
function idOf(id: TypedValue | undefined, header: string, headers: Map<string, FieldValue>): string | undefined {
  if (id === undefined) return undefined;
  if (typeof id.value === 'string' && isShortString(id.value)) return id.value;
  if (id.type.name === 'Uuid' && Buffer.isBuffer(id.value)) return urnOf(id.value);
  if (/ulong/i.test(id.type.name)) return longOf(id).toString();
  const value = toFieldValue(id);
  if (value !== undefined) headers.set(header, value);
  return undefined;
}

function typeOf(annotation: FieldValue | undefined): string | undefined {
  return annotation?.type === 'S' ? asShortString(Buffer.from(annotation.value).toString()) : undefined;
}

function asShortString(text: string | undefined): string | undefined {
  return text !== undefined && isShortString(text) ? text : undefined;
}
