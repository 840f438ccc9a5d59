/** The known name that was most likely meant, if any is close enough. */
export function suggest(given: string, known: Iterable<string>): string | undefined {
  const wanted = normalize(given);
  let best: string | undefined;
  let bestDistance = Math.max(1, Math.floor(wanted.length / 3)) + 1;
  for (const name of known) {
    const distance = normalize(name) === wanted ? 0 : editDistance(wanted, normalize(name), bestDistance);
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

/** Levenshtein distance with transpositions. Returns `limit` early if the lengths differ by that much. */
function editDistance(a: string, b: string, limit: number): number {
  if (Math.abs(a.length - b.length) >= limit) return limit;
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const substitution = (last[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      let cost = Math.min((last[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1, substitution);
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        cost = Math.min(cost, (beforeLast[j - 2] ?? 0) + 1);
      row.push(cost);
    }
    beforeLast = last;
    last = row;
  }
  return last[b.length] ?? limit;
}
