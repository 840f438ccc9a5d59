import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { publishedPackages } from './published.ts';

const ROOT = join(import.meta.dirname, '../..');
const NUMBER = String.raw`\d+\.\d+\.\d+`;

export interface VersionFile {
  readonly path: string;
  readonly text: string;
}

/**
 * Each file that names the release's version, with the text that it has at `version`. The engine template and the
 * examples are not among them: like any plug-in, they have versions of their own and accept a range of cores.
 */
export function filesWithVersion(version: string): VersionFile[] {
  const folders = ['', ...publishedPackages().map(({ folder }) => folder)];
  // each pattern matches the text before a version
  const edit = (file: string, ...patterns: string[]): VersionFile => {
    const path = join(ROOT, file);
    const number = new RegExp(`(${patterns.join('|')})${NUMBER}`, 'gm');
    return { path, text: readFileSync(path, 'utf8').replace(number, (_, before) => before + version) };
  };
  const ownVersion = '^  "version": "';
  const range = String.raw`"@robustmq/[\w-]+": "\^?`;
  const lockedVersion = String.raw`^    "(?:${folders.join('|')})": \{\n(?: +"name": .*\n)? +"version": "`;
  return [
    ...folders.map((folder) => edit(join(folder, 'package.json'), ownVersion, range)),
    edit('package-lock.json', ownVersion, range, lockedVersion),
    edit('core/src/runtime/version.ts', "CORE_VERSION: string = '"),
    edit('docker/chart/Chart.yaml', '^version: ', '^appVersion: "'),
  ];
}
