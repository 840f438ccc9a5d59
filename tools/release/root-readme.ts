// npm packs the root's README.md from the working tree, so its links are changed in place for the time of packing.
// Running this file changes them back: it is the root's `postpack` script.
import { readFileSync, writeFileSync } from 'node:fs';
import { mapLinks } from './links.ts';
import { MANUAL } from './manual.ts';

export const ROOT_MANUAL: string = `built/${MANUAL}`;

export function linkReadmeToManual(): void {
  changeReadme((text) => mapLinks(text, (path) => `${ROOT_MANUAL}/${path}`));
}

/** Needs no saved copy, so it also repairs the README after an interrupted `npm pack`, and keeps later edits. */
export function restoreReadme(): void {
  changeReadme((text) => text.replaceAll(`](${ROOT_MANUAL}/`, ']('));
}

function changeReadme(change: (text: string) => string): void {
  const text = readFileSync('README.md', 'utf8');
  const changed = change(text);
  if (changed !== text) writeFileSync('README.md', changed);
}

if (import.meta.main) restoreReadme();
