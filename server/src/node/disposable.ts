/** What a disposable broker does differently when it starts and stops. */
import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Meta, nodeFileSystem, RobustError } from '@robustmq/core';
import { removeDisposable } from '@robustmq/core/internal/cluster';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { type DataDirectory, hasFiles } from './data-directory.ts';
import type { NodeParts } from './node-parts.ts';

/** This file marks a data directory that may be emptied. */
const MARKER = 'DISPOSABLE';
const REMOVE_TIMEOUT_MS = 3000;

/**
 * A disposable broker starts as a new node every time, so this deletes what the previous one left. It never deletes the
 * data of another kind of node.
 * @throws DATA_FOREIGN
 */
export async function prepareDirectory(data: DataDirectory, isDisposable: boolean): Promise<void> {
  const { path, metaDir, raftDir } = data;
  const wasDisposable = (await readdir(path)).includes(MARKER);
  if (!isDisposable) {
    if (!wasDisposable) return;
    throw new RobustError('DATA_FOREIGN', `${path} belongs to a disposable broker, and node.disposable is not set`, {
      hint: 'Set node.disposable, or use an empty data directory',
    });
  }
  const state = [raftDir, join(path, 'engines'), join(path, 'CLUSTER')];
  // a disposable broker never writes to `metaDir`, so files there were restored or copied from another node
  if (wasDisposable && !(await hasFiles(metaDir))) {
    for (const entry of state) await rm(entry, { recursive: true, force: true });
    return;
  }
  if ((await Promise.all([metaDir, ...state].map(hasFiles))).includes(true))
    throw new RobustError('DATA_FOREIGN', `${path} holds the data of a node that is not disposable`, {
      hint: 'A disposable broker empties its data directory at every start. Give it a new one',
    });
  await writeFile(join(path, MARKER), 'This directory is emptied at every start.\n', { mode: 0o600 });
  await nodeFileSystem.syncDirectory(path);
}

/** Removes this broker from its cluster. Meta then refuses its calls, so everything else must be closed already. */
export async function removeSelf({ machineClock, random, logger, nodeId }: NodeParts, meta: Meta): Promise<void> {
  const isRemoved = await settlesWithin(
    machineClock,
    REMOVE_TIMEOUT_MS,
    removeDisposable({ meta, random }, nodeId),
  ).catch((error: unknown) => error instanceof RobustError && error.code === 'MEMBER_REMOVED');
  if (isRemoved) logger.info({ node: nodeId }, 'this broker has left the cluster');
  else logger.warn({ node: nodeId }, 'Meta is unavailable: the controller will remove this broker later');
}
