/** Serializes session commands for another node. */

import type { Publish } from '@robustmq/broker-common/internal/state';
import { waitForTopic } from '@robustmq/broker-common/internal/topics';
import { type Clock, type StorageAdapter, StorageError, type Topic } from '@robustmq/core';
import type { ClientCommand, ReceiveCommand } from './commands.ts';

/** A node may receive messages for a topic before it learns of the topic. */
const TOPIC_WAIT = { timeoutMs: 2000, pollIntervalMs: 10 };

interface PackedMessage {
  readonly topicId: string;
  readonly shard: number;
  readonly record: ReceiveCommand['message']['record'];
}

export function packCommand({ to: _, ...command }: ClientCommand): unknown {
  if (command.type !== 'receive') return command;
  const { message, copies, ...rest } = command;
  if (copies === undefined) return { ...rest, message: packMessage(message) };
  // acb6e1c88 sends this placeholder too, but reads only `messages`
  return { ...rest, message: { topicId: '' }, messages: [message, ...copies].map(packMessage) };
}

/** @throws TOPIC_UNKNOWN */
export async function unpackCommand(
  packed: unknown,
  { storage, clock }: { readonly storage: StorageAdapter; readonly clock: Clock },
): Promise<Omit<ClientCommand, 'to'>> {
  // The cast is safe because `packCommand` produced the value.
  const command = packed as Omit<ReceiveCommand, 'to' | 'message'> & {
    readonly message: PackedMessage;
    readonly messages?: PackedMessage[];
  };
  if (command.type !== 'receive') return command;
  const { messages = [command.message], ...rest } = command;
  const all: Publish[] = [];
  for (const { topicId, shard, record } of messages) {
    const find = (): Topic | undefined => {
      const known = storage.topicById(topicId);
      return known !== undefined && shard < known.shards ? known : undefined;
    };
    // runs for every forwarded message, so a known topic is not awaited
    const topic = find() ?? (await waitForTopic(clock, TOPIC_WAIT, find));
    if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', `no topic ${topicId}`);
    all.push({ shard: storage.shard(topic, shard), record });
  }
  const [message, ...copies] = all;
  return { ...rest, message, copies } as Omit<ReceiveCommand, 'to'>;
}

/** Estimates the size of a command as a lower bound: only the payload of a QoS 2 message is counted. */
export function bytesOfCommand(command: ClientCommand): number {
  return command.type === 'receive'
    ? (command.message.record.value?.length ?? 0) * (1 + (command.copies?.length ?? 0))
    : 0;
}

function packMessage({ shard, record }: Publish): PackedMessage {
  return { topicId: shard.topic.id, shard: shard.index, record };
}
