import type { ObjectBackend } from '../../src/backend.ts';
import type { FileStore, ObjectStore } from '../../src/store/port.ts';

/** A backend whose conditional creates must be probed, like a bucket's. */
export function backendOf(store: ObjectStore): ObjectBackend {
  return { store, creates: 'probed', place: { noun: 'bucket', settings: 'bucket and prefix' }, hints: {} };
}

/** A file store backend, whose renames are known to be atomic. */
export function fileBackendOf(store: FileStore, fileBytes: number): ObjectBackend {
  return { ...backendOf(store), creates: 'atomic', fileBytes };
}
