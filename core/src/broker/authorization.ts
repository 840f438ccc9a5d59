import type { Operation } from './access.ts';

/** The operations that are audited when they succeed. */
export const CHANGE_OPERATIONS: ReadonlySet<Operation> = new Set(['create', 'delete', 'alter', 'alter-configs']);
