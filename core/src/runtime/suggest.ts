import { createRequire } from 'node:module';

/** Counts insertions, deletions, substitutions and transpositions. */
type EditDistance = (a: string, b: string) => { readonly steps: number };

/** The known name that was most likely meant, if any is close enough. */
export function suggest(given: string, known: Iterable<string>): string | undefined {
  // loaded only after a mistake, because every command imports this file
  const editDistance: EditDistance = createRequire(import.meta.url)('damerau-levenshtein');
  const wanted = normalize(given);
  let best: string | undefined;
  let bestDistance = Math.max(1, Math.floor(wanted.length / 3)) + 1;
  for (const name of known) {
    const distance = editDistance(wanted, normalize(name)).steps;
    if (distance < bestDistance) {
      best = name;
      bestDistance = distance;
    }
  }
  return best;
}

/** `Did you mean x?`, or the list of known names if none is close. */
export function didYouMean(given: string, known: Iterable<string>): string | undefined {
  const names = [...known];
  const best = suggest(given, names);
  if (best !== undefined) return `Did you mean ${best}?`;
  return names.length === 0 || names.length > 16 ? undefined : `Available: ${names.toSorted().join(', ')}`;
}

function normalize(name: string): string {
  return name.slice(0, 64).normalize('NFKC').toLowerCase().replace(/[-_ ]/g, '');
}
