/** Brings back the schemas of a restored topic that have been deleted since its snapshot. */
import { RobustError, type Topic } from '@robustmq/core';
import type { SchemaRegistry } from './registry.ts';
import type { StoredSchema, Subject } from './schema.ts';
import { ROW_CODEC } from './store.ts';
import { subjectOf } from './topic-subjects.ts';

/**
 * A subject that is still in use gets them as deleted versions, so that only readers notice.
 * @param rows the registry's rows in the snapshot
 * @returns by subject that lacked versions: why they could not be restored, if so
 */
export async function restoreSchemas(
  registry: SchemaRegistry,
  rows: ReadonlyMap<string, Uint8Array>,
  topic: Pick<Topic, 'name' | 'settings' | 'internal'>,
  isDryRun: boolean,
): Promise<Map<string, string | undefined>> {
  const [subjects, schemas] = [new Map<string, Subject>(), new Map<number, StoredSchema>()];
  for (const [key, value] of rows) {
    const row = ROW_CODEC.decode(value, key);
    if ('subject' in row) subjects.set(row.subject.name, row.subject);
    else if ('schema' in row) schemas.set(row.schema.id, row.schema);
  }
  const [catalog, seen, lacking] = [await registry.catalog(), new Set<string>(), new Map<string, string | undefined>()];
  const restore = async (name: string): Promise<void> => {
    if (seen.has(name)) return;
    seen.add(name);
    const isInUse = catalog.has(name);
    for (const { version, id, deleted } of subjects.get(name)?.versions ?? []) {
      const schema = schemas.get(id);
      if (schema === undefined || (catalog.find(id)?.guid === schema.guid && (isInUse || deleted))) continue;
      lacking.set(name, lacking.get(name));
      for (const { subject } of schema.references) await restore(subject);
      const isTaken = (catalog.findVersion(name, version)?.id ?? id) !== id;
      const as = { id, version: isTaken ? undefined : version, deleted: isInUse || deleted === true, isLate: true };
      try {
        if (!isDryRun) await registry.import(name, schema, as);
      } catch (error) {
        if (!(error instanceof RobustError) || error.retryable) throw error;
        lacking.set(name, error.message);
      }
    }
  };
  for (const side of ['key', 'value'] as const) await restore(subjectOf(topic, side) ?? `${topic.name}-${side}`);
  return lacking;
}
