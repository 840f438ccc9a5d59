import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');

export interface Page {
  /** Relative to the repository root. */
  readonly path: string;
  readonly text: string;
}

/** Returns the page with each text inserted between the pair of markers of that name. */
export function fillSections(path: string, texts: Readonly<Record<string, string>>): string {
  let page = readFileSync(join(ROOT, path), 'utf8');
  for (const [mark, text] of Object.entries(texts)) {
    const [begin, end] = [`<!-- ${mark}: written by npm run docs -->\n`, `<!-- end of ${mark} -->`];
    const from = page.indexOf(begin);
    const to = page.indexOf(end);
    if (from === -1 || to === -1) throw new Error(`${path} has no marks for ${mark}`);
    page = `${page.slice(0, from + begin.length)}\n${text}\n${page.slice(to)}`;
  }
  return page;
}

export function writePages(pages: readonly Page[]): void {
  for (const { path, text } of pages) {
    writeFileSync(join(ROOT, path), text);
    console.log(`wrote ${path}`);
  }
}
