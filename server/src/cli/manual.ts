import { existsSync } from 'node:fs';
import { join, relative } from 'node:path';

const PACKAGE = join(import.meta.dirname, '../..');
/** Where `docs/` is in `@robustmq/server`, in the root package, and in a clone. */
const MANUAL_FOLDERS = ['manual', '../manual', '..'].map((path) => join(PACKAGE, path));

/** Replaces the repository path of each page that a text names with its path on this machine. */
export function locatePages(text: string): string {
  return text.replace(/\bdocs\/[\w/.-]+\.md/g, (page) => {
    const path = MANUAL_FOLDERS.map((folder) => join(folder, page)).find(existsSync);
    if (path === undefined) return page;
    const fromHere = relative('.', path);
    return fromHere.startsWith('..') ? path : fromHere;
  });
}
