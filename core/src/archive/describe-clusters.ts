const MAX_DESCRIBED = 20;
const MAX_NAMED_TOPICS = 5;

/** Describes the first few clusters in a store, the last writer first, for an operator who must choose one. */
export async function describeClusters<T extends { readonly cluster: string }>(
  candidates: readonly T[],
  lastWrite: (candidate: T) => Promise<{ at: number; text: string; topics?: readonly string[] }>,
): Promise<string[]> {
  const described = candidates.slice(0, MAX_DESCRIBED).map(async (candidate) => {
    const { at, text, topics } = await lastWrite(candidate);
    if (topics === undefined) return { at, text: `${candidate.cluster} (${text})` };
    const more = topics.length > MAX_NAMED_TOPICS ? ` and ${topics.length - MAX_NAMED_TOPICS} more` : '';
    const names = `${topics.slice(0, MAX_NAMED_TOPICS).join(', ') || 'none'}${more}`;
    return { at, text: `${candidate.cluster} (${text} at ${new Date(at).toISOString()}; topics: ${names})` };
  });
  return (await Promise.all(described)).sort((a, b) => b.at - a.at).map(({ text }) => text);
}
