import type { Shard } from '@robustmq/core';

export function shardKey({ topic, index }: Shard): string {
  return `${topic.id}/${index}`;
}
