import { globMatches } from '../topics/settings.ts';

/** Whether a source's `topics` or `groups` select the name. A pattern with a leading `!` excludes, in any position. */
export function selects(patterns: readonly string[], name: string): boolean {
  return (
    patterns.some((one) => !one.startsWith('!') && globMatches(one, name)) &&
    !patterns.some((one) => one.startsWith('!') && globMatches(one.slice(1), name))
  );
}
