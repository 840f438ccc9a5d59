import type { TopicSettings } from '../adapter.ts';

/** Which records new settings delete that the old ones kept. Expiry and compaction may take them from any segment. */
export function deletesMore(before: TopicSettings, after: TopicSettings): 'any' | 'oldest' | undefined {
  const [old, next] = [limitsOf(before), limitsOf(after)];
  const lowered = next.findIndex((limit, at) => limit < (old[at] ?? 0));
  return lowered < 0 ? undefined : lowered < 2 ? 'any' : 'oldest';
}

function limitsOf({ retention, messageTtlMs = -1, cleanup }: TopicSettings): number[] {
  const limits = [retention.ms, retention.bytes].map((limit) => (cleanup === 'compact' ? -1 : limit));
  return [messageTtlMs, cleanup === 'delete' ? -1 : 0, ...limits].map((limit) => (limit < 0 ? Infinity : limit));
}
