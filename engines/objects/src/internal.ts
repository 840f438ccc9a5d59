/** What this repository's engines share beyond the README. Not public API. */

export { openObjectArchive } from './archive.ts';
export { PLAIN_BILL } from './bill.ts';
export { openObjectBlobs, openObjectProbe } from './blobs.ts';
export { duration, size, text, wholeNumber } from './settings.ts';
export { type AppendOptions, COMPLETION_MS, type FileStore, wasNeverSent } from './store/port.ts';
export { maxConnections } from './store/priorities.ts';
export { toSingleBuffer } from './store/single-buffer.ts';
export { tablePrices, tablesFolder } from './table-files.ts';
