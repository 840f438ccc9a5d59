import {
  isDiskFull,
  type Meta,
  nodeFileSystem,
  type OpenEngineInstance,
  openInstance,
  StorageError,
} from '@robustmq/core';
import type { ConfiguredEngine } from '@robustmq/core/internal/config';
import { recordedEngine } from '@robustmq/core/internal/engine';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { nameInMeta, type TopicUsage } from '@robustmq/core/internal/storage';
import { claimInstance } from '../plugins/owners.ts';
import type { DataDirectory } from './data-directory.ts';
import { hasEngineFiles, makeEngineFilesPrivate, makePrivate } from './private-files.ts';

export async function openEngine(
  engine: ConfiguredEngine,
  data: DataDirectory,
  common: Omit<Parameters<typeof openInstance>[1], 'instance' | 'dir' | 'config' | 'fs' | 'lock' | 'usage'>,
  usage: TopicUsage,
): Promise<OpenEngineInstance> {
  const dir = data.engineDir(engine.name);
  await claimInstance(common, 'engine', engine);
  await refuseMissingStore(engine, common);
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

/** The engine would create a new store, which core then refuses. A journal can rebuild a lost disk. */
async function refuseMissingStore(
  { name, source, definition, config: { dir } }: ConfiguredEngine,
  { meta, node = 1 }: { readonly meta: Meta; readonly node?: number },
): Promise<void> {
  if (source !== 'first-party' || definition.name !== 'local-file' || typeof dir !== 'string') return;
  const known = await nameInMeta(meta, { instance: name, node, placement: definition.capabilities.placement });
  if ((await recordedEngine(meta, known)) !== definition.name || (await hasEngineFiles(dir))) return;
  throw new StorageError('INSTANCE_CHANGED', `Its data is not in ${dir}`, {
    where: `engine instance ${name}`,
    hint: 'Mount the right disk or correct the directory: a relative path in the configuration file is relative to that file. If the data is really gone, configure a new instance name, and give the old one up with `topic recover --accept-loss`',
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
