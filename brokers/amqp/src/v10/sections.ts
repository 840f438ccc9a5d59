/**
 * Finds the sections of an encoded AMQP 1.0 message.
 *
 *     message = [header] [delivery-annotations] [message-annotations] [properties] [application-properties]
 *               (1*data | 1*amqp-sequence | amqp-value) [footer]
 */
import { endOf } from './bounds.ts';
import { ConditionError, decodeError } from './condition.ts';
import { CODE, codeOf, decode, type TypedValue } from './values.ts';

/** Limit for all sections before the body, which are decoded. A body is never decoded. */
export const MAX_HEAD_BYTES = 65_536;
/** The section limit for stored messages, which may have more than a client can send. */
export const MAX_STORED_SECTIONS = 65_536;
/** rhea writes the footer before the body. Such a footer is given this position in the order of sections. */
const EARLY_FOOTER = CODE.data - 0.5;

export interface Span {
  readonly at: number;
  readonly end: number;
}

export interface Sections {
  /** The sections before the body, by descriptor; each span is the section's value. */
  readonly head: ReadonlyMap<number, Span>;
  /** Where the bare message begins. No broker may change what follows. */
  readonly bareAt: number;
  /** The content of the only data section, or else all sections of the body, encoded. */
  readonly body: Span;
  readonly isPlain: boolean;
}

/** @throws amqp:decode-error, amqp:link:message-size-exceeded */
export function sectionsOf(bytes: Buffer, maxSections: number = MAX_STORED_SECTIONS): Sections {
  const head = new Map<number, Span>();
  let bareAt = 0;
  let bodyAt = 0;
  let bodyEnd = 0;
  let dataAt: number | undefined;
  for (let at = 0, before = 0, count = 0; at < bytes.length; count++) {
    if (count === maxSections) throw decodeError(`a message may have at most ${maxSections} sections`);
    if (bytes[at] !== 0) throw decodeError('a section of a message must be a described value');
    const end = endOf(bytes, at);
    const { value: descriptor, end: valueAt } = decode(bytes, at + 1);
    const kind = codeOf(descriptor) ?? 0;
    if (kind < CODE.header || kind > CODE.footer) throw decodeError('a message has a section of an unknown kind');
    const code = kind === CODE.footer && before < CODE.data ? EARLY_FOOTER : kind;
    const isBody = code >= CODE.data && code < CODE.footer;
    const repeats = code === before && (code === CODE.data || code === CODE['amqp-sequence']);
    if (!repeats && (code <= before || (isBody && before >= CODE.data)))
      throw decodeError('the sections of a message are out of order');
    if (code < CODE.data) {
      if (end > MAX_HEAD_BYTES)
        throw new ConditionError(
          'amqp:link:message-size-exceeded',
          `annotations and properties may have at most ${MAX_HEAD_BYTES} bytes together; put the rest in the body`,
        );
      head.set(code, { at: valueAt, end });
      if (code < CODE.properties) bareAt = end;
      bodyAt = end;
    }
    if (code === CODE.data) dataAt = repeats ? undefined : contentAt(bytes, valueAt);
    if (code !== CODE.footer) bodyEnd = end;
    before = code;
    at = end;
  }
  const body = { at: dataAt ?? bodyAt, end: bodyEnd };
  return { head, bareAt, body, isPlain: dataAt !== undefined || bodyAt === bodyEnd };
}

export function sectionOf(bytes: Buffer, { head }: Sections, code: number): TypedValue | undefined {
  const span = head.get(code);
  const value = span && decode(bytes, span.at).value;
  return value?.value === null ? undefined : value;
}

function contentAt(bytes: Buffer, binaryAt: number): number {
  if (bytes[binaryAt] === 0xa0) return binaryAt + 2;
  if (bytes[binaryAt] === 0xb0) return binaryAt + 5;
  throw decodeError('a data section must be binary');
}

/** Builds `Message.sections`: the position of the body (4 bytes), then the encoded message without the body. */
export function withoutBody(bytes: Buffer, { body }: Sections): Buffer {
  const rest = Buffer.allocUnsafe(4 + bytes.length - (body.end - body.at));
  rest.writeUInt32BE(body.at);
  bytes.copy(rest, 4, 0, body.at);
  bytes.copy(rest, 4 + body.at, body.end);
  return rest;
}

export function withBody(rest: Uint8Array, body: Uint8Array): Buffer {
  const at = 4 + Buffer.from(rest.subarray(0, 4)).readUInt32BE();
  return Buffer.concat([rest.subarray(4, at), body, rest.subarray(at)]);
}
