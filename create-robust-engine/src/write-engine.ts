import {
  accessSync,
  constants,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { CreateError } from './create-error.ts';

/** The template folder is next to `src` and `dist`. */
const TEMPLATE = join(import.meta.dirname, '../template');

/** Placeholder names in the template, which are replaced with the engine's names. */
const PLACEHOLDER_NAME = 'my-engine';
const PLACEHOLDER_CLASS = 'MyEngine';

/** @throws CreateError if `folder` is not empty */
export function writeEngine(name: string, folder: string, tarballs: ReadonlyMap<string, string> | undefined): void {
  ensureEmptyFolder(folder);
  cpSync(TEMPLATE, folder, {
    recursive: true,
    filter: (path) => !/\/(node_modules|dist)(\/|$)/.test(path.slice(TEMPLATE.length)),
  });
  // npm leaves .gitignore out of tarballs
  renameSync(join(folder, 'gitignore'), join(folder, '.gitignore'));
  for (const path of textFiles(folder)) {
    const text = readFileSync(path, 'utf8');
    const named = text.replaceAll(PLACEHOLDER_NAME, name).replaceAll(PLACEHOLDER_CLASS, classNameOf(name));
    if (named !== text) writeFileSync(path, named);
  }
  if (tarballs !== undefined) useTarballs(join(folder, 'package.json'), tarballs);
}

function ensureEmptyFolder(folder: string): void {
  let entries: readonly string[];
  try {
    makeFolder(resolve(folder));
    entries = readdirSync(folder);
    accessSync(folder, constants.W_OK);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new CreateError(
      `${folder} cannot be created or is not writable: ${reason}`,
      'Choose another folder with --dir',
    );
  }
  if (entries.length > 0) throw new CreateError(`${folder} is not empty`, 'Choose another folder with --dir');
}

/**
 * Creates one level at a time: Node's `recursive` option loops forever under an existing folder that allows no
 * subfolders (/proc).
 */
function makeFolder(folder: string): void {
  if (existsSync(folder)) return;
  makeFolder(dirname(folder));
  mkdirSync(folder);
}

function textFiles(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile() && entry.name !== 'LICENSE')
    .map((entry) => join(entry.parentPath, entry.name));
}

function classNameOf(name: string): string {
  const words = name.split('-').map((word) => word.slice(0, 1).toUpperCase() + word.slice(1));
  return words.at(-1) === 'Engine' ? words.join('') : `${words.join('')}Engine`;
}

function useTarballs(manifest: string, tarballs: ReadonlyMap<string, string>): void {
  // the template's manifest has this shape
  const found = JSON.parse(readFileSync(manifest, 'utf8')) as { devDependencies: Record<string, string> };
  for (const [name, file] of tarballs) found.devDependencies[name] = `file:${file}`;
  writeFileSync(manifest, `${JSON.stringify(found, null, 2)}\n`);
}
