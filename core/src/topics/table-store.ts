/** Checks the store that a topic's `table.to` names. */

import type { EngineInstance } from '../engine/instance.ts';
import { StorageError } from '../runtime/errors.ts';
import { NO_TABLE, TABLE_DIRECTORY, tableSettingsOf } from '../settings/tables/settings.ts';
import type { TopicSettings } from '../topic.ts';

type Engines = ReadonlyMap<string, Pick<EngineInstance, 'name' | 'definition'>>;

/** @throws ENGINE_UNKNOWN, NOT_SUPPORTED, TOPIC_INVALID */
export function checkTableStore(settings: TopicSettings, engines: Engines, lacksDirectory = false): void {
  const to = tableSettingsOf(settings)?.to;
  if (to === undefined) return;
  const isTableEngine = engines.get(to)?.definition.tableLocation !== undefined;
  if (to !== TABLE_DIRECTORY && !isTableEngine) throw tableStoreError(to, engines);
  if (to === TABLE_DIRECTORY && isTableEngine)
    throw new StorageError('TOPIC_INVALID', `table.to is ambiguous, because an engine instance is named ${to}`, {
      hint: 'Add an instance with another name for tables',
    });
  if (to === TABLE_DIRECTORY && lacksDirectory) throw unsharedDirectoryError();
}

/** For a name that is not an instance that can store tables. */
export function tableStoreError(to: string, engines: Engines): StorageError {
  const suitable = [...engines.values()].filter(({ definition }) => definition.tableLocation !== undefined);
  const names = [TABLE_DIRECTORY, ...suitable.map(({ name }) => name), NO_TABLE];
  const hint = `Use one of: ${names.join(', ')}; or add an instance of s3 or azure`;
  return engines.has(to)
    ? new StorageError('NOT_SUPPORTED', `engine ${to} cannot store tables (table.to)`, { hint })
    : new StorageError('ENGINE_UNKNOWN', `no engine instance is named ${JSON.stringify(to)} (table.to)`, { hint });
}

/** Any node of a cluster may write a table, so its files cannot be in one node's data directory. */
export function unsharedDirectoryError(): StorageError {
  return new StorageError('NOT_SUPPORTED', 'a cluster cannot store tables in a directory unless tables.dir is set', {
    hint: 'Set table.to to an instance of s3 or azure, or set tables.dir on every node to a directory that all of them share',
  });
}
