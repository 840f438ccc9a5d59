import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { publishedPackages } from './published.ts';

const ROOT = join(import.meta.dirname, '../..');

interface LockedPackage {
  /** Set if the package is installed under an alias. */
  readonly name?: string;
  readonly version?: string;
  readonly license?: string;
  readonly link?: boolean;
  readonly dependencies?: object;
  readonly optionalDependencies?: object;
  readonly peerDependencies?: object;
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>;
}

type Library = Readonly<Record<'folder' | 'name' | 'version' | 'license', string>>;

/** By folder. */
type Lock = Readonly<Record<string, LockedPackage>>;

/** The third-party code that the published packages need at run time, as tab-separated values. */
export function dependencyTable(): string {
  const npmRows = [...lockedLibraries()].map(({ name, version, license }) => ['npm', name, version, license]);
  const rows = new Set([...npmRows, ...goRows()].map((row) => `${row.join('\t')}\n`));
  return ['ecosystem\tname\tversion\tlicense\n', ...[...rows].toSorted()].join('');
}

/**
 * Starts at the workspaces, because the root's manifest need not name what its tarball bundles.
 * @param except a library to leave out, with those that only it needs
 */
export function* lockedLibraries(except?: string): Generator<Library> {
  const lock: Lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')).packages;
  const folders = new Set(publishedPackages().map(({ folder }) => folder));
  // the loop also visits the folders that it adds
  for (const folder of folders) {
    const { dependencies, optionalDependencies = {}, peerDependencies = {}, peerDependenciesMeta } = lock[folder];
    const peers = Object.keys(peerDependencies).filter((name) => !peerDependenciesMeta?.[name]?.optional);
    for (const name of [...Object.keys({ ...dependencies, ...optionalDependencies }), ...peers]) {
      if (name === except) continue;
      const found = locate(lock, folder, name);
      if (found === undefined && !(name in optionalDependencies))
        throw new Error(`${folder} needs ${name}, which package-lock.json lacks. Run npm install.`);
      if (found === undefined || lock[found].link || folders.has(found)) continue;
      folders.add(found);
      const { version = '', license = 'see the package' } = lock[found];
      yield { folder: found, name: lock[found].name ?? name, version, license };
    }
  }
}

/** Searches as Node does, from the nearest `node_modules` upwards. */
function locate(lock: Lock, from: string, name: string): string | undefined {
  const folder = join(from, 'node_modules', name);
  if (folder in lock) return folder;
  return from === '.' ? undefined : locate(lock, dirname(from), name);
}

/** Go's runtime and the modules in Raft's WebAssembly file. */
function goRows(): string[][] {
  const text = readFileSync(join(ROOT, 'meta/raft-core/go/go.mod'), 'utf8');
  const modules = [...text.matchAll(/^(?:\t|require )?(\S+) (v?\d\S*)/gm)];
  return modules.map(([, name, version]) => ['go', name, version, 'see THIRD-PARTY.md in @robustmq/raft-core']);
}
