import { open } from 'node:fs/promises';
import { SeededRandom } from '@robustmq/core/internal/testing';

/** Length of a line: a key, a tab, a JSON value and a newline. */
export const EVENT_BYTES = 300;
const LINES_PER_WRITE = 10_000;
const TYPES = ['page_view', 'click', 'search', 'add_to_cart', 'purchase', 'login'];
const COUNTRIES = ['US', 'DE', 'BR', 'IN', 'JP', 'FR', 'GB', 'NG'];
const AGENT = 'Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/131.0.0.0 Safari/537.36';

/** Writes `count` keyed JSON events, one per line. They compress about as well as a web application's events. */
export async function writeEvents(path: string, count: number): Promise<void> {
  const random = new SeededRandom(1);
  await using file = await open(path, 'w');
  for (let from = 0; from < count; from += LINES_PER_WRITE) {
    const length = Math.min(LINES_PER_WRITE, count - from);
    await file.write(Array.from({ length }, (_, at) => lineOf(from + at, random)).join(''));
  }
}

function lineOf(number: number, random: SeededRandom): string {
  const below = (limit: number): number => Math.floor(random.next() * limit);
  const hex = (): string => below(2 ** 32).toString(16);
  const user = `user-${below(1_000_000)}`;
  const start =
    `${user}\t{"id":"${hex()}-${hex()}-${hex()}","time":${1_700_000_000_000 + number},"user":"${user}",` +
    `"type":"${TYPES[below(TYPES.length)]}","country":"${COUNTRIES[below(COUNTRIES.length)]}",` +
    `"path":"/products/${below(50_000)}","cents":${below(100_000)},"session":"${hex()}","agent":"`;
  return `${(start + AGENT).padEnd(EVENT_BYTES).slice(0, EVENT_BYTES - 3)}"}\n`;
}
