// The manual as it is installed. docs/decisions/095-root-package.md explains the rules.
import { cpSync, existsSync, globSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { mapLinks } from './links.ts';

/** The manual's folder in `@robustmq/server`, and in `built/` of the root package. */
export const MANUAL = 'manual';

/** Pages link to this code as evidence, and it runs only in a clone. */
const EVIDENCE = /(^|\/)(test|bench|mutants)\/.*\.[cm]?[jt]s$/;

/** Copies the README, and the files that can be reached from it by links, to `folder` in the repository's layout. */
export function stageManual(folder: string): void {
  const files = new Set(['README.md']);
  for (const file of files) {
    cpSync(file, join(folder, file));
    if (!file.endsWith('.md')) continue;
    mapLinks(readFileSync(file, 'utf8'), (path) => {
      const target = fileOf(join(dirname(file), path));
      if (statSync(target).isFile() && !EVIDENCE.test(target)) files.add(target);
      return path;
    });
  }
  relinkPages(folder, '.');
}

/**
 * Points each link in the pages of `staged` at the shipped copy of its target, and unlinks it if there is none.
 * @param source the folder of the repository that `staged` was copied from
 * @param manual the staged manual, if the same tarball has one
 */
export function relinkPages(staged: string, source: string, manual?: string): void {
  for (const page of globSync('**/*.md', { cwd: staged, exclude: [`${MANUAL}/**`] })) {
    const place = join(staged, page);
    const text = mapLinks(readFileSync(place, 'utf8'), (path) => {
      const target = fileOf(join(source, dirname(page), path));
      const inSource = relative(source, target);
      const copies = [!inSource.startsWith('..') && join(staged, inSource), manual && join(manual, target)];
      const copy = copies.find((each) => each && existsSync(each));
      return copy ? relative(dirname(place), copy) || '.' : undefined;
    });
    writeFileSync(place, text);
  }
}

/** A link to a folder stands for its README, if it has one. */
function fileOf(path: string): string {
  const readme = join(path, 'README.md');
  return existsSync(readme) ? readme : path;
}
