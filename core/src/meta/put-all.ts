import type { Random } from '../runtime/world.ts';
import { META_LIMITS, type Meta, type MetaMutation } from './port.ts';

export interface MetaWriter {
  readonly meta: Meta;
  readonly random: Random;
}

export type Put = NonNullable<MetaMutation['puts']>[number];

/** Writes the rows in as few commits as Meta's limits allow. */
export async function putAll({ meta, random }: MetaWriter, all: AsyncIterable<Put> | Iterable<Put>): Promise<void> {
  let puts: Put[] = [];
  let bytes = 0;
  for await (const put of all) {
    const size = Buffer.byteLength(put.key) + put.value.length;
    if (puts.length === META_LIMITS.operations || bytes + size > META_LIMITS.bytes) {
      await meta.commit({ id: random.uuid(), puts });
      puts = [];
      bytes = 0;
    }
    puts.push(put);
    bytes += size;
  }
  if (puts.length > 0) await meta.commit({ id: random.uuid(), puts });
}
