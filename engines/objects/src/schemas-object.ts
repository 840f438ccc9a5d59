/** The copy of the schema registry. It has one name, unless the store refuses to overwrite that. */
import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';
import { isOverwriteRefusal } from '@robustmq/core/internal/runtime';
import type { Environment } from './environment.ts';
import { SCHEMAS_OBJECT, schemasObject } from './keys.ts';
import type { ListedObject } from './store/port.ts';

/** Names the numbered copy, if that is the newest. */
const SCHEMAS_KEY = 'schemas';
const schemasCodec: RowCodec<{ readonly number: number }> = rowCodec('Y', 1, (json) => ({
  number: Number(json.number),
}));

export async function putSchemas({ names, store, meta, clock, random }: Environment, bytes: Uint8Array): Promise<void> {
  const row = await meta.get(SCHEMAS_KEY);
  const previous = row && schemasCodec.decode(row.value, row.key).number;
  try {
    await store.put(names.keyOf(SCHEMAS_OBJECT), [bytes], random.uuid(), { overwrites: true, mayBeRefused: true });
    if (row !== undefined) await meta.commit({ id: random.uuid(), deletes: [SCHEMAS_KEY] });
  } catch (error) {
    if (!isOverwriteRefusal(error)) throw error;
    // a restored Meta lacks the row
    const number = Math.max((previous ?? 0) + 1, Math.floor(clock.wall()));
    await store.put(names.keyOf(schemasObject(number)), [bytes], random.uuid());
    await meta.commit({ id: random.uuid(), puts: [{ key: SCHEMAS_KEY, value: schemasCodec.encode({ number }) }] });
  }
  if (previous !== undefined)
    await store.delete(names.keyOf(schemasObject(previous)), { mayBeRefused: true }).catch(() => {});
}

/** @param listing of the keys that begin with that of {@link SCHEMAS_OBJECT} */
export async function newestSchemasKey(listing: AsyncIterable<ListedObject>): Promise<string | undefined> {
  let plain: ListedObject | undefined;
  for await (const object of listing)
    if (object.key.endsWith(SCHEMAS_OBJECT)) plain = object;
    else return (plain !== undefined && plain.putAt > object.putAt ? plain : object).key;
  return plain?.key;
}
