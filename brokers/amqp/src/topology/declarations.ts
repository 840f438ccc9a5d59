/** Checks that a declaration is valid, and that it is equivalent to an earlier one. */
import { AmqpError } from '../errors.ts';
import type { FieldTable, FieldValue } from '../model/message.ts';
import type { ExchangeDeclaration, QueueDeclaration } from '../model/port.ts';
import { extensionsIn } from '../queue/unapplied.ts';
import { CONSISTENT_HASH, ROUTINGS, type Routing } from './entries.ts';
import { comparable, textOf } from './fields.ts';
import { describeResource, preconditionFailed } from './refusals.ts';
import { HASH_PROPERTIES, MAX_WEIGHT } from './routers/consistent-hash.ts';
import { MATCH_MODES } from './routers/headers.ts';

export const DELAYED_EXCHANGE = 'x-delayed-message';

/** The arguments that must match when an exchange or queue is declared again. Others may differ. */
const EXCHANGE_ARGUMENTS = ['alternate-exchange', 'x-delayed-type'];
const QUEUE_ARGUMENTS = [
  ...['x-expires', 'x-message-ttl', 'x-dead-letter-exchange', 'x-dead-letter-routing-key', 'x-max-length'],
  ...['x-max-length-bytes', 'x-max-priority', 'x-overflow', 'x-queue-mode', 'x-single-active-consumer'],
  ...['x-queue-type', 'x-delivery-limit', 'x-max-age'],
];

const TYPE_NAMES: Readonly<Record<FieldValue['type'], string>> = {
  t: 'bool',
  b: 'byte',
  B: 'unsignedbyte',
  s: 'short',
  u: 'unsignedshort',
  I: 'signedint',
  i: 'unsignedint',
  l: 'long',
  f: 'float',
  d: 'double',
  D: 'decimal',
  T: 'timestamp',
  S: 'longstr',
  x: 'binary',
  A: 'array',
  F: 'table',
  V: 'void',
};

export function typeNameOf(field: FieldValue): string {
  return TYPE_NAMES[field.type];
}

/** @throws COMMAND_INVALID, PRECONDITION_FAILED */
export function routingOf({ type, arguments: table }: ExchangeDeclaration): Routing {
  const isDelayed = type === DELAYED_EXCHANGE;
  const wanted = isDelayed ? textOf(table.get('x-delayed-type')) : type;
  const routing = ROUTINGS.find((each) => each === wanted);
  if (routing !== undefined) return routing;
  if (!isDelayed) throw new AmqpError('COMMAND_INVALID', `unknown exchange type '${type}'`);
  throw preconditionFailed("Invalid argument, 'x-delayed-type' must be an existing exchange type");
}

export function checkAlternate(vhost: string, { name, arguments: table }: ExchangeDeclaration): void {
  const field = table.get('alternate-exchange');
  if (field === undefined || field.type === 'S') return;
  const what = describeResource('exchange', name, vhost);
  throw preconditionFailed(`invalid type '${typeNameOf(field)}' for arg 'alternate-exchange' in ${what}`);
}

export function checkHashArguments(routing: Routing, table: FieldTable): void {
  if (routing !== CONSISTENT_HASH) return;
  const [header, property] = [table.get('hash-header'), table.get('hash-property')];
  if (header !== undefined && property !== undefined)
    throw preconditionFailed('hash-header and hash-property are mutually exclusive');
  if (header !== undefined && header.type !== 'S') throw preconditionFailed('hash-header must be a string');
  if (property !== undefined && !HASH_PROPERTIES.has(textOf(property) ?? ''))
    throw preconditionFailed(
      `Unsupported property: ${formatField(property)}; use ${[...HASH_PROPERTIES.keys()].join(', ')}`,
    );
}

export function checkBinding(routing: Routing, routingKey: string, table: FieldTable): void {
  if (routing === CONSISTENT_HASH) checkWeight(routingKey);
  const field = table.get('x-match');
  if (routing !== 'headers' || field === undefined || MATCH_MODES.includes(textOf(field) ?? '')) return;
  throw preconditionFailed(
    field.type === 'S'
      ? `Invalid x-match field value <<"${formatField(field)}">>; expected all, any, all-with-x, or any-with-x`
      : `Invalid x-match field type ${typeNameOf(field)} (value ${formatField(field)}); expected longstr`,
  );
}

export function checkSameExchange(vhost: string, received: ExchangeDeclaration, current: ExchangeDeclaration): void {
  const what = describeResource('exchange', current.name, vhost);
  checkSame(what, 'type', received.type, current.type);
  checkSame(what, 'durable', received.durable, current.durable);
  checkSame(what, 'auto_delete', received.autoDelete, current.autoDelete);
  checkSame(what, 'internal', received.internal, current.internal);
  checkSameArguments(what, EXCHANGE_ARGUMENTS, received.arguments, current.arguments);
}

export function checkSameQueue(vhost: string, received: QueueDeclaration, current: QueueDeclaration): void {
  const what = describeResource('queue', current.name, vhost);
  // an exclusive queue ends with its connection, whatever it was declared as
  if (!current.exclusive) checkSame(what, 'durable', received.durable, current.durable);
  checkSame(what, 'auto_delete', received.autoDelete, current.autoDelete);
  checkSameArguments(what, QUEUE_ARGUMENTS, received.arguments, current.arguments);
}

/** The arguments of an accepted redeclaration that differ from the queue's, and so have no effect. */
export function changedArguments(received: FieldTable, current: FieldTable): string[] {
  return extensionsIn(received).filter(
    (name) => normalizedArgument(name, received.get(name)) !== normalizedArgument(name, current.get(name)),
  );
}

function checkWeight(key: string): void {
  if (!/^[+-]?\d+$/.test(key)) throw preconditionFailed(`The binding key must be an integer: <<"${key}">>`);
  if (Number(key) < 1) throw preconditionFailed('The binding key must be greater than 0');
  if (Number(key) > MAX_WEIGHT) throw preconditionFailed(`The binding key must be at most ${MAX_WEIGHT}`);
}

function checkSame<T>(what: string, name: string, received: T, current: T): void {
  if (received !== current) throw inequivalent(what, name, `'${received}'`, `'${current}'`);
}

function checkSameArguments(what: string, names: readonly string[], received: FieldTable, current: FieldTable): void {
  for (const name of names) {
    const [currentField, receivedField] = [current.get(name), received.get(name)];
    if (normalizedArgument(name, currentField) === normalizedArgument(name, receivedField)) continue;
    const describe = (field: FieldValue | undefined): string => {
      if (field === undefined) return 'none';
      const value = `'${formatField(field)}'`;
      return currentField?.type === receivedField?.type ? value : `the value ${value} of type '${typeNameOf(field)}'`;
    };
    throw inequivalent(what, name, describe(receivedField), describe(currentField));
  }
}

function normalizedArgument(name: string, field: FieldValue | undefined): string | undefined {
  return field === undefined || (name === 'x-queue-type' && textOf(field) === 'classic')
    ? undefined
    : comparable(field);
}

function formatField(field: FieldValue): string {
  return textOf(field) ?? comparable(field);
}

function inequivalent(what: string, name: string, received: string, current: string): AmqpError {
  return preconditionFailed(`inequivalent arg '${name}' for ${what}: received ${received} but current is ${current}`);
}
