/** The tables' part of `snapshot restore`. */
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import type { Config } from '@robustmq/core/internal/config';
import type { EngineInstance } from '@robustmq/core/internal/engine';
import { TABLE_DIRECTORY } from '@robustmq/core/internal/settings';
import type { TableRestore, TableRestored } from '@robustmq/core/internal/snapshot';

type Engines = ReadonlyMap<string, EngineInstance>;

const MAX_MARK_BYTES = 4096;
const TABLE_OUTCOMES: Readonly<Record<TableRestored['outcome'], string>> = {
  continued: 'continues in its folder; rows from after the snapshot stay only if their records were restored',
  lost: 'its files are gone; a new table has only the records of the restored log',
  new: 'a new table has only the records of the restored log; the old folder is left unchanged',
};

/** Adds the outcomes to `restored`. */
export function tableRestore(config: Config, engines: Engines, restored: TableRestored[]): TableRestore {
  return {
    isMissing: (store, file) => lacksTableFile(config, engines, store, file),
    report: (one) => restored.push(one),
  };
}

export function restoredTableText({ topic, store, outcome }: TableRestored): string {
  return `Table ${topic} in ${store}: ${TABLE_OUTCOMES[outcome]}\n`;
}

/** False if the store cannot tell or is not configured yet. The table then waits for it. */
async function lacksTableFile(
  { tables, data }: Config,
  engines: Engines,
  store: string,
  file: string,
): Promise<boolean> {
  if (store === TABLE_DIRECTORY)
    return await access(join(tables?.dir ?? join(data, 'tables'), file)).then(
      () => false,
      ({ code }) => code === 'ENOENT',
    );
  const files = engines.get(store)?.engine.tableFiles?.('');
  return files !== undefined && (await files.get(file, MAX_MARK_BYTES).catch(() => null)) === undefined;
}
