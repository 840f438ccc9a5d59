import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const PERMISSIVE = ['0BSD', 'Apache-2.0', 'BlueOak-1.0.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT'];

/**
 * A page with the version, license and notices of every library that one of these files belongs to.
 * @throws if a library's license is not known to allow bundling
 */
export function licensePage(files: readonly string[]): string {
  const folders = new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  const sections = new Set([...folders].map(sectionOf).toSorted());
  return ['# Bundled libraries\n', ...sections].join('\n');
}

function sectionOf(folder: string): string {
  const { name, version, license, author } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  if (!PERMISSIVE.includes(license))
    throw new Error(`${name} has the license ${license}. If it allows bundling, add it to tools/release/licenses.ts`);
  const texts = readdirSync(folder)
    .filter((file) => /^(licen[cs]e|notice|copying|copyright)/i.test(file))
    .map((file) => `~~~~\n${readFileSync(join(folder, file), 'utf8').trim()}\n~~~~\n`);
  const missing = `The package has no license file. Its author is ${author?.name ?? author ?? 'not named'}.\n`;
  return `## ${name} ${version} (${license})\n\n${texts.join('\n') || missing}`;
}
