import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { JsonSchema } from '@robustmq/core';
import { settingsOf } from '../settings.ts';
import type { Subject } from './subject.ts';

/** Exactly what was tested. The results do not apply to a different package or different settings. */
export interface Tested {
  /** `@scope/name 1.2.3`, or the file name for a module without a package. */
  readonly name: string;
  /**
   * Digest of all files in the package, or of the single file. `undefined` if the location is unknown or the package is
   * too large.
   */
  readonly sha256: string | undefined;
  /** The effective settings, including defaults, with secrets masked. */
  readonly settings: Readonly<Record<string, unknown>>;
}

export function describeTestedPackage({ definition, url, source, config }: Subject): Tested {
  // the cast is safe: `withoutSecrets` returns an object when it is given one
  const settings = withoutSecrets(settingsOf(definition, config), definition.configSchema) as Tested['settings'];
  if (url === undefined || !url.startsWith('file:')) return { name: source, sha256: undefined, settings };
  const file = realpathSync(fileURLToPath(url));
  const folder = packageOf(file);
  const { name, version = '' }: { readonly name?: string; readonly version?: string } =
    folder === undefined ? {} : JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  // a manifest without a name is only a list of installs, and a node's data may be next to it
  if (folder === undefined || name === undefined)
    return { name: source, sha256: hashOf(dirname(file), [file]), settings };
  return { name: `${name} ${version}`.trim(), sha256: hashOf(folder, filesIn(folder)), settings };
}

function packageOf(file: string): string | undefined {
  for (let at = dirname(file); dirname(at) !== at; at = dirname(at))
    if (existsSync(join(at, 'package.json'))) return at;
  return undefined;
}

const MAX_FILES = 5000;
const MAX_BYTES = 256 * 2 ** 20;

/** Skips node_modules and dotfiles. */
function filesIn(folder: string): string[] {
  const found: string[] = [];
  const folders = [folder];
  for (const at of folders)
    for (const entry of readdirSync(at, { withFileTypes: true })) {
      if (entry.name === 'node_modules' || entry.name.startsWith('.')) continue;
      if (entry.isDirectory()) folders.push(join(at, entry.name));
      else if (entry.isFile()) found.push(join(at, entry.name));
      if (found.length > MAX_FILES) return [];
    }
  return found;
}

/** Hashes relative names and contents, so the result does not depend on the folder's location. */
function hashOf(folder: string, files: readonly string[]): string | undefined {
  if (files.length === 0 || files.reduce((sum, file) => sum + statSync(file).size, 0) > MAX_BYTES) return undefined;
  const hash = createHash('sha256');
  for (const file of [...files].sort()) {
    const bytes = readFileSync(file);
    hash.update(`${relative(folder, file).replaceAll(sep, '/')}\0${bytes.length}\0`).update(bytes);
  }
  return hash.digest('hex');
}

const MASK = '********';
/**
 * Settings with these names are masked too, because authors forget to set `secret: true`, and scorecards end up in
 * READMEs.
 */
const SECRET_NAME = /pass(word|phrase)?$|secret|token|credential|(access|api|private|account)_?key/i;

function withoutSecrets(value: unknown, schema: JsonSchema | undefined, name = ''): unknown {
  if (schema?.secret === true || (SECRET_NAME.test(name) && typeof value === 'string')) return MASK;
  // mask the user and password in a URL
  if (typeof value === 'string') return value.replace(/(?<=:\/\/)[^/@\s]+(?=@)/g, MASK);
  if (Array.isArray(value)) return value.map((each) => withoutSecrets(each, undefined, name));
  if (typeof value !== 'object' || value === null) return value;
  const { properties = {} } = (schema ?? {}) as { readonly properties?: Readonly<Record<string, JsonSchema>> };
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]) => [key, withoutSecrets(inner, properties[key], key)]),
  );
}
