import type { EngineDefinition } from '../engine.ts';
import type { Meta } from '../meta/port.ts';
import { rowCodec } from '../meta/row.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Random } from '../runtime/world.ts';

/** The Meta row `instances/<name>`, which identifies an engine instance. */
interface InstanceRow {
  readonly use: string;
  readonly incarnation: string;
}

const ROW = rowCodec<InstanceRow>('I', 1, ({ use, incarnation }) => {
  if (typeof use !== 'string' || typeof incarnation !== 'string')
    throw new Error('use and incarnation must be strings');
  return { use, incarnation };
});

/** The name of the engine that has opened the instance before, if any. */
export async function recordedEngine(meta: Meta, instance: string): Promise<string | undefined> {
  const entry = await meta.get(`instances/${instance}`);
  return entry && ROW.decode(entry.value, entry.key).use;
}

/** Call it before the engine opens, so that it never sees another engine's data. @throws INSTANCE_CHANGED */
export async function refuseOtherEngine(meta: Meta, instance: string, use: string): Promise<void> {
  const known = await recordedEngine(meta, instance);
  if (known !== undefined && known !== use) throw engineChangedError(instance, known, use);
}

/**
 * Compares the storage medium that an instance found with the one recorded in Meta under its name. Without this check,
 * a wiped disk would look like a new one, and data loss would go unnoticed.
 * @throws INSTANCE_CHANGED, CORRUPT, FORMAT_TOO_NEW
 */
export async function confirmIncarnation(
  meta: Meta,
  instance: string,
  definition: Pick<EngineDefinition, 'name' | 'capabilities'>,
  incarnation: string,
  random: Random,
): Promise<void> {
  const key = `instances/${instance}`;
  const row: InstanceRow = { use: definition.name, incarnation };
  for (;;) {
    const entry = await meta.get(key);
    const known = entry === undefined ? undefined : ROW.decode(entry.value, key);
    if (known !== undefined && known.use === row.use && known.incarnation === incarnation) return;
    if (known !== undefined) refuseChange(instance, known, row, definition);
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key, revision: entry?.revision ?? 0 }],
      puts: [{ key, value: ROW.encode(row) }],
    });
    // otherwise the row was written concurrently, so check again
    if (result.ok) return;
  }
}

function refuseChange(
  instance: string,
  known: InstanceRow,
  found: InstanceRow,
  { capabilities }: Pick<EngineDefinition, 'capabilities'>,
): void {
  if (known.use !== found.use) throw engineChangedError(instance, known.use, found.use);
  // such an engine loses its data with the process, so a new incarnation at each start is expected
  if (capabilities.durability === 'none') return;
  throw new StorageError(
    'INSTANCE_CHANGED',
    `The storage is not the one that holds its data (found ${found.incarnation}, expected ${known.incarnation})`,
    {
      where: `engine instance ${instance}`,
      hint: 'Mount the right disk or correct the directory; if the data is really gone, configure a new instance name, and give the old one up with `topic recover --accept-loss`',
    },
  );
}

function engineChangedError(instance: string, known: string, found: string): StorageError {
  return new StorageError('INSTANCE_CHANGED', `It was ${known}, the config now says ${found}`, {
    where: `engine instance ${instance}`,
    hint: `Give the new instance a different name in the config, and move topics to it with \`topic alter --engine\``,
  });
}
