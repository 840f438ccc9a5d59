/** For the tests of an engine. */

export { MemoryMeta } from './meta/memory-meta.ts';
