/**
 * Finds the arguments that are accepted but have no effect. The lists name what works, so an argument of a plug-in or
 * of a later RabbitMQ is found too. Names without the prefix `x-` belong to the application.
 */
import type { FieldTable } from '../model/message.ts';
import type { ExchangeDeclaration, QueueDeclaration } from '../model/port.ts';
import { consumerTimeoutIn, isStrategyIgnored, type QueueRules, STRATEGY } from './rules.ts';

/** `rulesOf` applies each of these, or refuses it for the queue's type. */
const QUEUE_ARGUMENTS = [
  ...['x-queue-type', 'x-message-ttl', 'x-expires', 'x-max-length', 'x-max-length-bytes', 'x-overflow'],
  ...['x-max-priority', 'x-dead-letter-exchange', 'x-dead-letter-routing-key', 'x-delivery-limit'],
  ...['x-single-active-consumer', 'x-max-age', 'x-stream-max-segment-size-bytes'],
];

/** `queue` has the effective arguments, since a policy can supply what a declared argument depends on. */
export function unappliedQueueArguments(queue: QueueDeclaration, declared: FieldTable): string[] {
  return extensionsIn(declared).filter((name) => {
    if (name === 'x-consumer-timeout') return consumerTimeoutIn(declared) === undefined;
    return name === STRATEGY ? isStrategyIgnored(queue.arguments) : !QUEUE_ARGUMENTS.includes(name);
  });
}

export function unappliedExchangeArguments({ type, arguments: table }: ExchangeDeclaration): string[] {
  return extensionsIn(table).filter((name) => name !== 'x-delayed-type' || type !== 'x-delayed-message');
}

export function unappliedConsumerArguments(rules: QueueRules, table: FieldTable): string[] {
  return extensionsIn(table).filter((name) => {
    if (name === 'x-consumer-timeout') return consumerTimeoutIn(table) === undefined;
    if (name === 'x-priority') return rules.type === 'stream' || rules.hasSingleActiveConsumer;
    return name !== 'x-stream-offset';
  });
}

export function extensionsIn(table: FieldTable): string[] {
  return [...table.keys()].filter((name) => name.startsWith('x-'));
}
