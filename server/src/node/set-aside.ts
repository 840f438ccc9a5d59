/**
 * Keeps the data of a member that was replaced while its volume was missing, and deletes nothing (decision 099).
 *
 * 1. One rename turns `raft` into `replaced-node-ID.raft`. The node then joins as a new member.
 * 2. Once it is admitted, the other nodes have all records. Its own move into `replaced-node-ID`, and the renamed
 *    `raft` follows last, so that the next start continues after a crash.
 */
import { existsSync, readFileSync } from 'node:fs';
import { lstat, readdir, rename } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { nodeFileSystem, RobustError } from '@robustmq/core';
import type { Config, ConfiguredEngine } from '@robustmq/core/internal/config';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { writeAtomically } from './data-directory.ts';
import { isJournal } from './journal.ts';
import { ENGINE_FILES } from './private-files.ts';

const PREFIX = 'replaced-node-';
const PENDING = '.raft';
const IGNORED_ID = 'IGNORED-ID';

/** Step 1. */
export async function setMemberAside(config: Config, id: number): Promise<void> {
  const { data, engines } = config;
  const nodeId = configuredNodeId(config);
  if (nodeId !== undefined) await writeAtomically(data, join(data, IGNORED_ID), `${nodeId}\n`);
  // a backup of the same member may have been set aside before
  const roots = [data, ...engines.flatMap(localDirOf)];
  let name = `${PREFIX}${id}`;
  for (let count = 2; roots.some((root) => existsSync(join(root, name))); count++) name = `${PREFIX}${id}-${count}`;
  await move(join(data, 'raft'), join(data, name + PENDING));
}

/**
 * Step 2, if it is due. Must run before the engines open. Records stay on their volume.
 * @param added the instances that were added through the Admin API
 * @returns the folders with the old data
 * @throws DIRECTORY_LOCKED, DATA_FOREIGN
 */
export async function setRecordsAside(
  { data, engines, engineTemplates = [] }: Config,
  added: readonly { readonly name: string; readonly template: string }[],
): Promise<string[]> {
  const folders: string[] = [];
  for (const name of await pendingSetAsides(data)) {
    const target = join(data, name);
    for (const instance of await entriesOf(join(data, 'engines'))) {
      const dir = join(data, 'engines', instance);
      if (!(await moveDirectory(dir, join(target, 'engines', instance))))
        folders.push(...(await moveInside(dir, name)));
    }
    const dirs = engines.flatMap((engine) => localDirOf(engine).map((dir) => ({ engine, dir })));
    for (const engine of engineTemplates)
      for (const instance of added.filter(({ template }) => template === engine.name))
        for (const dir of localDirOf(engine))
          dirs.push({ engine, dir: engine.source === 'first-party' ? join(dir, instance.name) : dir });
    for (const { engine, dir } of dirs)
      if (engine.source === 'first-party') folders.push(...(await moveInside(dir, name, ENGINE_FILES)));
      else await refuseFilesOfPlugIn(dir, name);
    if (existsSync(join(data, 'MARKER'))) await move(join(data, 'MARKER'), join(target, 'MARKER'));
    await move(target + PENDING, join(target, 'raft'));
    folders.push(target);
  }
  return folders;
}

/** The names of the folders for which step 2 is due. */
export async function pendingSetAsides(data: string): Promise<string[]> {
  return (await readdir(data))
    .filter((name) => name.startsWith(PREFIX) && name.endsWith(PENDING))
    .map((name) => basename(name, PENDING));
}

/** `node.id` if it is set, unless the directory has had to take a new id since. */
export function configuredNodeId({ data, node, draft }: Config): number | undefined {
  if (draft.exactOrigin(['node', 'id']).kind === 'default') return undefined;
  const file = join(data, IGNORED_ID);
  return existsSync(file) && Number(readFileSync(file, 'utf8')) === node.id ? undefined : node.id;
}

/** The engine's configured directory, unless other nodes share it. */
function localDirOf(engine: ConfiguredEngine): string[] {
  const { dir } = engine.config;
  return typeof dir === 'string' && (isJournal(engine) || engine.definition.capabilities.placement === 'node')
    ? [dir]
    : [];
}

async function move(from: string, to: string): Promise<void> {
  await nodeFileSystem.mkdir(dirname(to));
  if (existsSync(to))
    throw new RobustError('DATA_FOREIGN', `${from} cannot be set aside, because ${to} exists`, {
      hint: `Rename ${dirname(to)}, then start the node again`,
    });
  await rename(from, to);
  for (const path of [to, from]) await nodeFileSystem.syncDirectory(dirname(path));
}

async function entriesOf(dir: string): Promise<string[]> {
  const names = existsSync(dir) ? await readdir(dir) : [];
  return names.filter((name) => !name.startsWith(PREFIX) && !['lost+found', 'LOCK.level'].includes(name));
}

/** @returns false for a link or another volume, where the new member's records belong too */
async function moveDirectory(from: string, to: string): Promise<boolean> {
  if ((await lstat(from)).isSymbolicLink()) return false;
  try {
    await move(from, to);
    return true;
  } catch (error) {
    if (['EBUSY', 'EXDEV'].includes((error as NodeJS.ErrnoException).code ?? '')) return false;
    throw error;
  }
}

/** Moves the entries of `dir` into its subfolder `name`. @returns that folder, if it exists */
async function moveInside(dir: string, name: string, only = /./): Promise<string[]> {
  if (!existsSync(dir)) return [];
  const target = join(dir, name);
  const lock = await lockDirectory(dir);
  try {
    for (const entry of await entriesOf(dir)) if (only.test(entry)) await move(join(dir, entry), join(target, entry));
  } finally {
    await lock.release();
  }
  return existsSync(target) ? [target] : [];
}

/** Only the operator knows whether all files in a plug-in's `dir` are its records. */
async function refuseFilesOfPlugIn(dir: string, name: string): Promise<void> {
  if ((await entriesOf(dir)).length === 0) return;
  const quoted = `'${dir.replaceAll("'", "'\\''")}'`;
  const command = `cd ${quoted} && mkdir -p ${name} && find . ! -name . -prune ! -name '${PREFIX}*' ! -name lost+found -exec mv {} ${name} ';'`;
  throw new RobustError('DATA_FOREIGN', `this node has rejoined with a new id, but ${dir} holds its former records`, {
    hint: `If only the engine uses that directory, run \`${command}\`, then start the node again`,
  });
}
