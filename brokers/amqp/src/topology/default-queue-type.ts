import type { QueueDeclaration } from '../model/port.ts';
import { type QueueRules, supportsArgument } from '../queue/rules.ts';

/**
 * Adds `type` to a declaration that names no queue type. A queue that cannot have this type stays classic. RabbitMQ
 * refuses it instead if the reason is an argument or a generated name.
 */
export function withDefaultType(declared: QueueDeclaration, type: QueueRules['type'] = 'classic'): QueueDeclaration {
  const { name, durable, exclusive, autoDelete, arguments: table } = declared;
  if (type === 'classic' || table.has('x-queue-type')) return declared;
  if (name === '' || !durable || exclusive || autoDelete) return declared;
  if (![...table.keys()].every((argument) => supportsArgument(type, argument))) return declared;
  return { ...declared, arguments: new Map(table).set('x-queue-type', { type: 'S', value: Buffer.from(type) }) };
}
