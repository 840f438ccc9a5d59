import type { Random } from '../runtime/world.ts';
import { META_LIMITS, type Meta, type MetaMutation } from './port.ts';

export interface MetaWriter {
  readonly meta: Meta;
  readonly random: Random;
}

export type Put = NonNullable<MetaMutation['puts']>[number];

/** Writes the rows in as few commits as Meta's limits allow. */
export async function putAll({ meta, random }: MetaWriter, all: AsyncIterable<Put> | Iterable<Put>): Promise<void> {
  for await (const puts of inCommits(all)) await meta.commit({ id: random.uuid(), puts });
}

/** Groups the rows so that each group fits in a commit with this many guards. */
export async function* inCommits(all: AsyncIterable<Put> | Iterable<Put>, guards = 0): AsyncIterable<Put[]> {
  const [maxPuts, maxBytes] = [META_LIMITS.operations - guards, META_LIMITS.bytes - guards * META_LIMITS.keyBytes];
  let puts: Put[] = [];
  let bytes = 0;
  for await (const put of all) {
    const size = Buffer.byteLength(put.key) + put.value.length;
    if (puts.length === maxPuts || bytes + size > maxBytes) {
      yield puts;
      puts = [];
      bytes = 0;
    }
    puts.push(put);
    bytes += size;
  }
  if (puts.length > 0) yield puts;
}
