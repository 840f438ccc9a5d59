/** Serializes session commands for another node. */
import { type Clock, type StorageAdapter, StorageError, sleep } from '@robustmq/core';
import type { ClientCommand, ReceiveCommand } from './commands.ts';

/** A node may receive messages for a topic before it learns of the topic. */
const TOPIC_TIMEOUT_MS = 2000;
const POLL_INTERVAL_MS = 10;

interface PackedMessage {
  readonly topicId: string;
  readonly shard: number;
  readonly record: ReceiveCommand['message']['record'];
}

export function packCommand({ to: _, ...command }: ClientCommand): unknown {
  if (command.type !== 'receive') return command;
  const { shard, record } = command.message;
  return { ...command, message: { topicId: shard.topic.id, shard: shard.index, record } satisfies PackedMessage };
}

/** @throws TOPIC_UNKNOWN */
export async function unpackCommand(
  packed: unknown,
  { storage, clock }: { readonly storage: StorageAdapter; readonly clock: Clock },
): Promise<Omit<ClientCommand, 'to'>> {
  const command = packed as Omit<ClientCommand, 'to'> & { readonly message: PackedMessage }; // packed above
  if (command.type !== 'receive') return command;
  const { topicId, shard, record } = command.message;
  const until = clock.monotonic() + TOPIC_TIMEOUT_MS;
  for (;;) {
    const topic = storage.topicById(topicId);
    if (topic !== undefined && shard < topic.shards)
      return { ...command, message: { shard: storage.shard(topic, shard), record } } as Omit<ReceiveCommand, 'to'>;
    if (clock.monotonic() >= until) throw new StorageError('TOPIC_UNKNOWN', `no topic ${topicId}`);
    await sleep({ clock }, POLL_INTERVAL_MS);
  }
}

/** A rough lower bound that only accounts for large commands. */
export function bytesOfCommand(command: ClientCommand): number {
  return command.type === 'receive' ? (command.message.record.value?.length ?? 0) : 0;
}
