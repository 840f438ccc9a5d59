import type { Topic } from '@robustmq/core';

/**
 * c070b21f forgot the source's offset at the first commit here. In a topic that it has promoted, an offset at the
 * source that the group has passed here is therefore assumed to be the one that was copied.
 */
export function forgottenSourceOffset({ promoted }: Topic, atSource: number, here = -1): number | undefined {
  return promoted?.datedSince === undefined && atSource <= here ? atSource : undefined;
}
