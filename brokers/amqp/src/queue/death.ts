/** Turns a message into a dead letter, with `x-death` and the related headers as RabbitMQ writes them. */
import type { Steps } from '@robustmq/broker-common/internal/net';
import type { FieldTable, FieldValue, Message } from '../model/message.ts';
import type { DeadLetterTarget, QueueIdentity, TopologyCallbacks } from '../model/stored-queue.ts';
import { integerOf } from '../topology/fields.ts';
import { bytesOf } from '../v091/codec/text.ts';
import { type QueueRules, textIn } from './rules.ts';

export const DEATH_REASONS = ['rejected', 'expired', 'maxlen', 'delivery_limit'] as const;
export type DeathReason = (typeof DEATH_REASONS)[number];

export interface DeadLetter {
  readonly message: Message;
  readonly targets: readonly DeadLetterTarget[];
}

/**
 * Builds and routes the dead letter. Returns undefined if the queue has no dead-letter exchange.
 * @throws ACCESS_REFUSED
 */
export function* deadLetterOf(
  message: Message,
  reason: DeathReason,
  { identity, rules }: { readonly identity: QueueIdentity; readonly rules: QueueRules },
  topology: TopologyCallbacks,
  nowMs: number,
): Steps<DeadLetter | undefined> {
  const { deadLetterExchange: exchange, deadLetterRoutingKey } = rules;
  if (exchange === undefined) return undefined;
  const { expiration, ...properties } = message.properties;
  const headers = new Map(properties.headers);
  const before = headers.get('x-death');
  const deaths = before?.type === 'A' ? before.value.flatMap((each) => (each.type === 'F' ? [each.value] : [])) : [];
  const previousDeath = deaths.find((each) => textIn(each.get('queue')) === identity.name && reasonOf(each) === reason);
  const copies = headers.get('CC');
  const keys = [text(message.routingKey), ...(copies?.type === 'A' ? copies.value : [])];
  const death = new Map<string, FieldValue>(
    previousDeath ?? [
      ['count', { type: 'l', value: 0n }],
      ['reason', text(reason)],
      ['queue', text(identity.name)],
      ['time', { type: 'T', value: BigInt(Math.floor(nowMs / 1000)) }],
      ['exchange', text(message.exchange)],
      ['routing-keys', { type: 'A', value: keys }],
      ...(expiration === undefined ? [] : [['original-expiration', text(expiration)] as const]),
    ],
  );
  death.set('count', { type: 'l', value: BigInt.asIntN(64, BigInt(integerOf(death.get('count')) ?? 0) + 1n) });
  const history = [death, ...deaths.filter((each) => each !== previousDeath)];
  headers.set('x-death', { type: 'A', value: history.map((value) => ({ type: 'F', value })) });
  for (const which of before === undefined ? ['first', 'last'] : ['last']) {
    headers.set(`x-${which}-death-exchange`, text(message.exchange));
    headers.set(`x-${which}-death-queue`, text(identity.name));
    headers.set(`x-${which}-death-reason`, text(reason));
  }
  if (deadLetterRoutingKey !== undefined) headers.delete('CC');
  const routingKey = deadLetterRoutingKey ?? message.routingKey;
  const bccKeys = deadLetterRoutingKey === undefined ? message.bccKeys : undefined;
  const letter = { ...message, exchange, routingKey, bccKeys, properties: { ...properties, headers } };
  const targets = (yield* topology.route(identity, letter)).filter(({ identity }) => !isCycle(history, identity.name));
  return { message: letter, targets };
}

/**
 * True if the message was already dead-lettered from that queue and no consumer has rejected it since, so it would loop
 * forever.
 */
function isCycle(history: readonly FieldTable[], queue: string): boolean {
  for (const death of history) {
    if (reasonOf(death) === 'rejected') return false;
    if (textIn(death.get('queue')) === queue) return true;
  }
  return false;
}

function reasonOf(death: FieldTable): string | undefined {
  return textIn(death.get('reason'));
}

function text(value: string): FieldValue {
  return { type: 'S', value: bytesOf(value) };
}
