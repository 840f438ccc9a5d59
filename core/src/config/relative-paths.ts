import { isAbsolute, join } from 'node:path';
import type { JsonSchema } from '../runtime/json-schema.ts';
import { childrenOf, type Draft, type Json, type Path } from './draft.ts';
import { isPathSchema } from './formats.ts';
import type { ConfigIssue } from './issue.ts';
import { pathFlaw } from './local-path.ts';
import { schemasAt } from './schemas-at.ts';
import { leftBehind } from './stored/working-directory.ts';

export interface Folders {
  /** The folder of the configuration file. */
  readonly from: string;
  readonly cwd: string;
}

/**
 * Makes the paths that the file has set below `base` absolute. Call it after validation.
 * @returns the settings whose data is in the working directory instead
 */
export function resolvePaths(draft: Draft, base: Path, schema: JsonSchema, folders: Folders): ConfigIssue[] {
  const resolved: [Path, string][] = [];
  const visit = (path: Path, value: Json): void => {
    for (const [step, inner] of childrenOf(value)) visit([...path, step], inner);
    if (typeof value !== 'string' || draft.exactOrigin(path).kind !== 'file') return;
    // the loader of plug-ins resolves `use`
    if (path.length === 3 && path[2] === 'use') return;
    if (!isRelativePath(value, schemasAt(schema, path.slice(base.length)))) return;
    draft.replace(path, join(folders.from, value));
    resolved.push([path, value]);
  };
  visit(base, draft.get(base) ?? null);
  return resolved.flatMap(([path, written]) => leftBehind(draft, path, written, folders));
}

function isRelativePath(value: string, schemas: readonly JsonSchema[]): boolean {
  // a URL is a flaw too
  if (value === '' || isAbsolute(value) || pathFlaw(value) !== undefined) return false;
  return schemas.some((one) => (one.format === 'module' ? /^\.\.?\//.test(value) : isPathSchema(one)));
}
