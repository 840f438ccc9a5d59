export { openTables, type TablesOptions } from './open-tables.ts';
export type { TableStore, TableStores } from './store.ts';
export type {
  LoadedTable,
  StopPlan,
  TableDescription,
  TableProgress,
  TableSummary,
  Tables,
} from './tables.ts';
