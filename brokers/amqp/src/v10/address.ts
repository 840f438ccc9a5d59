/** RabbitMQ's addresses: version 2 (`/queues/Q`, `/exchanges/X/KEY`, percent-encoded) and the older version 1. */
import { ConditionError } from './condition.ts';
import { isShortString } from './field-values.ts';

export type Address =
  /** `declares`: the queue is created if it does not exist. */
  | { readonly kind: 'queue'; readonly queue: string; readonly declares: boolean }
  /** Without a key a message's subject is its routing key. The exchange `''` is the default one. */
  | { readonly kind: 'exchange'; readonly exchange: string; readonly key: string | undefined };

/** @throws amqp:invalid-field */
export function parseAddress(address: string): Address {
  const parsed = tryParseAddress(address);
  if (parsed !== undefined) return parsed;
  throw new ConditionError(
    'amqp:invalid-field',
    `an address is /queues/QUEUE or /exchanges/EXCHANGE/KEY, with percent-encoded names of at most 255 bytes, not '${address}'`,
  );
}

export function tryParseAddress(address: string): Address | undefined {
  const parsed = address.startsWith('/') ? parsePath(address) : queue(address, true);
  const names = parsed?.kind === 'queue' ? [parsed.queue] : [parsed?.exchange, parsed?.key];
  return names.every((name) => isShortString(name ?? '')) ? parsed : undefined;
}

export function queueAddress(name: string): string {
  return `/queues/${encodeURIComponent(name)}`;
}

function parsePath(address: string): Address | undefined {
  const [, form, ...parts] = address.split('/', 5);
  if (form === 'queues' || form === 'exchanges') {
    const [name, key, more] = decoded(parts);
    if (form === 'queues') return key === undefined ? queue(name, false) : undefined;
    return more === undefined && name !== 'amq.default' ? exchange(name, key ?? '') : undefined;
  }
  // version 1 escapes nothing but the slash
  const [first, second, third] = parts.map((part) => part.replace(/%2F/gi, '/'));
  if (third !== undefined) return undefined;
  if (form === 'exchange') return exchange(first, second);
  if (form === 'amq' && first === 'queue') return queue(second, false);
  if (second !== undefined) return undefined;
  if (form === 'topic' && first !== undefined) return exchange('amq.topic', first);
  if (form !== 'queue') return undefined;
  return first === undefined ? { kind: 'exchange', exchange: '', key: undefined } : queue(first, true);
}

function decoded(parts: readonly string[]): string[] {
  try {
    return parts.map(decodeURIComponent);
  } catch {
    return [];
  }
}

function queue(name: string | undefined, declares: boolean): Address | undefined {
  return name ? { kind: 'queue', queue: name, declares } : undefined;
}

function exchange(name: string | undefined, key: string | undefined): Address | undefined {
  return name ? { kind: 'exchange', exchange: name, key } : undefined;
}
