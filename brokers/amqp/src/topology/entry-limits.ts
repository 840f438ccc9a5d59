import { AmqpError } from '../errors.ts';
import type { Catalog } from './catalog.ts';
import type { SavedTable } from './fields.ts';

/** Limit on virtual hosts, exchanges, queues and bindings together. Each node keeps all of them in memory. */
const MAX_ENTRIES = 1_000_000;
const MAX_ARGUMENT_BYTES = 16_384;

/** Checks that an entry with these arguments may be added. @throws PRECONDITION_FAILED */
export function checkLimits(catalog: Catalog, table: SavedTable): void {
  const refuse = (why: string): AmqpError => new AmqpError('PRECONDITION_FAILED', why);
  if (catalog.size >= MAX_ENTRIES)
    throw refuse(`the limit of ${MAX_ENTRIES} exchanges, queues and bindings is reached; delete some`);
  if (Buffer.byteLength(JSON.stringify(table)) > MAX_ARGUMENT_BYTES)
    throw refuse(`the arguments are larger than ${MAX_ARGUMENT_BYTES} bytes`);
}
