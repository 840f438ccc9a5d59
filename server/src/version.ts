import { readFileSync } from 'node:fs';

/** The version of this package. */
export const VERSION: string = String(
  // our own package.json, so its shape is known
  (JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')) as { version: string }).version,
);
