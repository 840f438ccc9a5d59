import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { localPathOf } from './local-packages.ts';

interface Manifest {
  readonly dependencies?: Record<string, string>;
  readonly peerDependencies: Record<string, string>;
  readonly devDependencies: Record<string, string>;
}

/**
 * Merges the `package.json` files of the templates. Local packages become `devDependencies`, which npm
 * prefers in the project itself, so the ranges that the engine's users install contain no local path.
 * @throws CreateError if a tarball is missing
 */
export function manifestOf(engine: string, templates: readonly string[], packages: string | undefined): string {
  const parts = templates.map((folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')));
  const scripts = Object.assign({}, ...parts.map((part) => part.scripts));
  const manifest: Manifest = Object.assign({}, ...parts, { name: `robust-engine-${engine}`, scripts });
  const { peerDependencies, dependencies, devDependencies } = manifest;
  for (const name of Object.keys({ ...peerDependencies, ...dependencies, ...devDependencies })) {
    const path = name.startsWith('@robustmq/') ? localPathOf(name, packages) : undefined;
    if (path !== undefined) devDependencies[name] = `file:${path}`;
  }
  return `${JSON.stringify(manifest, null, 2)}\n`;
}
