/** The Meta row of a cluster that was restored from a snapshot. */
import type { Meta } from '../meta/port.ts';
import { rowCodec } from '../meta/row.ts';
import type { Origin } from './format.ts';

const KEY = 'cluster/restored-from';

// only `originRow` writes it
const codec = rowCodec<Origin>('o', 1, (json) => json as unknown as Origin);

export async function readOrigin(meta: Meta): Promise<Origin | undefined> {
  const found = await meta.get(KEY);
  return found && codec.decode(found.value, found.key);
}

export function originRow(origin: Origin): { key: string; value: Uint8Array } {
  return { key: KEY, value: codec.encode(origin) };
}

/** The id of the first cluster that this one has taken over from, by which other systems know it. */
export async function readFirstClusterId(meta: Meta): Promise<string | undefined> {
  const origin = await readOrigin(meta);
  return origin?.isDrill ? origin.replaces[0] : origin?.root;
}
