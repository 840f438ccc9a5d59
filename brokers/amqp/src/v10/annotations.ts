/** How message annotations correspond to the headers of the shared model. */
import type { FieldTable, FieldValue } from '../model/message.ts';
import { decodeError } from './condition.ts';
import { fromFieldValue, isSymbol, toFieldTable } from './field-values.ts';
import { type Sections, sectionOf } from './sections.ts';
import { arrayOf, CODE, type TypedValue, types } from './values.ts';

/** Headers that queues add to a message. */
export const BROKER_HEADERS: RegExp = /^x-(death$|first-death-|last-death-|stream-(?:offset|shard)$|delivery-count$)/;
/** Annotations that the broker writes for each delivery. A receiver may republish them. */
const DERIVED_ANNOTATIONS = ['x-exchange', 'x-routing-key', 'x-opt-deaths'];

export function isAnnotation(header: string): boolean {
  return header.startsWith('x-') && isSymbol(header);
}

/** A message's application properties and annotations, as headers. @throws amqp:decode-error */
export function headersOf(bytes: Buffer, sections: Sections): Map<string, FieldValue> {
  const headers = tableOf(sectionOf(bytes, sections, CODE['application-properties']));
  // as headers these would act as extra routing keys, for which 1.0 uses the annotation x-cc
  for (const name of ['CC', 'BCC']) headers.delete(name);
  for (const [key, value] of tableOf(sectionOf(bytes, sections, CODE['message-annotations'])))
    if (key.startsWith('x-') && !DERIVED_ANNOTATIONS.includes(key)) headers.set(key === 'x-cc' ? 'CC' : key, value);
  return headers;
}

/** Converts the entries of `x-death` to RabbitMQ's annotation `x-opt-deaths`. */
export function deathsAnnotation(deaths: readonly FieldValue[]): TypedValue {
  return arrayOf(
    'map',
    deaths.flatMap((death) => (death.type === 'F' ? [deathEntries(death.value)] : [])),
  );
}

function tableOf(section: TypedValue | undefined): Map<string, FieldValue> {
  if (section === undefined || section.type.name.startsWith('Map')) return toFieldTable(section);
  throw decodeError('annotations and application-properties must be maps');
}

/** A publisher can write `x-death` too, so any field may be missing or have another type. */
function deathEntries(death: FieldTable): TypedValue[] {
  const [count, time, keys] = [death.get('count'), death.get('time'), death.get('routing-keys')];
  const ttl = Number.parseInt(textOf(death.get('original-expiration')), 10);
  const reason = textOf(death.get('reason'));
  return Object.entries({
    ttl: ttl >= 0 && types.wrap_uint(Math.min(ttl, 0xffff_ffff)),
    queue: types.wrap_string(textOf(death.get('queue'))),
    reason: isSymbol(reason) && types.wrap_symbol(reason),
    count: types.wrap_ulong(Number(count?.value) >>> 0),
    'first-time': time?.type === 'T' && fromFieldValue(time),
    'last-time': time?.type === 'T' && fromFieldValue(time),
    exchange: types.wrap_string(textOf(death.get('exchange'))),
    'routing-keys': keys?.type === 'A' && arrayOf('string', keys.value.map(textOf)),
  }).flatMap(([key, value]) => (value ? [types.wrap_symbol(key), value] : []));
}

function textOf(field: FieldValue | undefined): string {
  return field?.type === 'S' ? Buffer.from(field.value).toString() : '';
}
