import {
  isDiskFull,
  lockDirectory,
  nodeFileSystem,
  type OpenEngineInstance,
  openInstance,
  StorageError,
  type TopicUsage,
} from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/config';
import { claimInstance } from '../plugins/owners.ts';
import type { DataDirectory } from './data-directory.ts';
import { makeEngineFilesPrivate, makePrivate } from './private-files.ts';

export async function openEngine(
  engine: ConfiguredEngine,
  data: DataDirectory,
  common: Omit<Parameters<typeof openInstance>[1], 'instance' | 'dir' | 'config' | 'fs' | 'lock' | 'usage'>,
  usage: TopicUsage,
): Promise<OpenEngineInstance> {
  const dir = data.engineDir(engine.name);
  await claimInstance(common, 'engine', engine, data.wasPublic);
  await makeEngineDir(dir);
  if (engine.source === 'first-party' && typeof engine.config.dir === 'string')
    await makeEngineFilesPrivate(engine.config.dir);
  else await makePrivate(dir); // it may be a symbolic link to another volume
  return openInstance(engine.definition, {
    ...common,
    instance: engine.name,
    dir,
    config: engine.config,
    fs: nodeFileSystem,
    lock: lockDirectory,
    usage: (report) => usage.add(engine.name, report),
  });
}

async function makeEngineDir(dir: string): Promise<void> {
  try {
    await nodeFileSystem.mkdir(dir);
  } catch (cause) {
    const full = isDiskFull(cause);
    throw new StorageError(full ? 'DISK_FULL' : 'IO_ERROR', `the engine's directory can't be created`, {
      where: dir,
      outcome: 'none',
      hint: full ? 'Free space there, then start again' : `System error: ${(cause as NodeJS.ErrnoException).code}`,
      cause,
    });
  }
}
