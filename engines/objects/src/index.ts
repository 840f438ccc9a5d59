/** The library for engines on object stores. See README.md. */

export type { Hints, ObjectBackend } from './backend.ts';
export { type Billing, type ClassBill, classBill } from './bill.ts';
export { forecast } from './forecast.ts';
export { openObjects } from './open.ts';
export { MAX_BATCH_BYTES, OBJECT_PROPERTIES, type ObjectSettings, type Prices, pricesSchema } from './settings.ts';
export {
  defineObjectEngine,
  type ObjectEngineDefinition,
  type ObjectEngineOptions,
  type ObjectStoreContext,
} from './simple/define.ts';
export type { ByteRange, ObjectEntry, SimpleObjectStore } from './simple/store.ts';
export { withDeadline } from './store/deadline.ts';
export {
  type CallOptions,
  type ListedObject,
  type ListOptions,
  type ObjectInfo,
  type ObjectStore,
  type PutOptions,
  StoreError,
  type StoreErrorKind,
  type TailOptions,
} from './store/port.ts';
export { checkRange, checkTail, type RangeResponse, readBody } from './store/ranges.ts';
