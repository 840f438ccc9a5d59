import type { TopicSettings } from '../adapter.ts';

/** Expiry and compaction may take records from any segment. */
const KINDS: readonly (keyof Lowered)[] = ['any', 'oldest', 'purge'];

/** The wall times of a topic's latest purge, and of changes that deleted more, which may have been put back since. */
export type Lowered = Readonly<Partial<Record<'any' | 'oldest' | 'purge', number>>>;

interface Version {
  readonly settings: TopicSettings;
  readonly lowered?: Lowered | undefined;
}

/** Which records the settings since `before` delete that its own kept. */
export function deletesMore(before: Version, after: Version): keyof Lowered | undefined {
  const [old, next] = [limitsOf(before.settings), limitsOf(after.settings)];
  const first = next.findIndex((limit, at) => limit < (old[at] ?? 0));
  const now = first < 0 ? undefined : first < 2 ? 'any' : 'oldest';
  return KINDS.find((kind) => kind === now || (after.lowered?.[kind] ?? 0) > (before.lowered?.[kind] ?? 0));
}

function limitsOf({ retention, messageTtlMs = -1, cleanup }: TopicSettings): number[] {
  const limits = [retention.ms, retention.bytes].map((limit) => (cleanup === 'compact' ? -1 : limit));
  return [messageTtlMs, cleanup === 'delete' ? -1 : 0, ...limits].map((limit) => (limit < 0 ? Infinity : limit));
}
