export type { TableStore, TableStores } from './store.ts';
export type { LoadedTable, TableDescription, TableSummary, Tables, TableWarning } from './tables.ts';
