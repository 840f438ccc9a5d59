/**
 * Stores whole named objects directly in the store, under `<prefix>snapshots/` or `<prefix>tables/`. Those folders are
 * next to the cluster folders, and no engine reads them.
 */
import { type ArchiveContext, type BlobStore, isStorageError, type Random } from '@robustmq/core';
import type { ObjectBackend } from './backend.ts';
import { operatorStore } from './operator-store.ts';
import type { ObjectSettings } from './settings.ts';
import { listPages } from './store/list-pages.ts';
import { isFileStore } from './store/port.ts';
import type { RetryingStore } from './store/retrying.ts';
import type { RetryingOptions } from './store/retrying-options.ts';

export function openObjectBlobs(ctx: ArchiveContext<ObjectSettings>, backend: ObjectBackend): BlobStore {
  return openBlobs(ctx, backend, { lasting: false });
}

/** Stores objects in the storage class of sealed segments, so that a probe fails if the store rejects that class. */
export function openObjectProbe(ctx: ArchiveContext<ObjectSettings>, backend: ObjectBackend): Omit<BlobStore, 'list'> {
  return openBlobs(ctx, backend, { lasting: true });
}

function openBlobs(ctx: ArchiveContext<ObjectSettings>, backend: ObjectBackend, options: RetryingOptions): BlobStore {
  const { config, random, signal } = ctx;
  const store = operatorStore(ctx, backend);
  const root = `${config.prefix}snapshots/`;
  if (isFileStore(backend.store)) backend.store.workIn(`${root}tmp/`);
  return {
    ...blobsIn(store, root, random, { ...options, signal }),
    // ignores the signal, so that locks can still be released after an abort
    delete: (name) => store.delete(root + name),
    close: () => store.close(),
  };
}

/** `store` must not use conditional creates, because a put replaces the object. */
export function blobsIn(
  store: RetryingStore,
  root: string,
  random: Random,
  options: RetryingOptions,
): Omit<BlobStore, 'close'> {
  return {
    where: `${store.where}/${root}`,
    put: (name, bytes) => store.put(root + name, [bytes], random.uuid(), options),
    async get(name, maxBytes) {
      try {
        return (await store.getTail(root + name, maxBytes, options)).bytes;
      } catch (error) {
        if (isStorageError(error, 'SEGMENT_LOST')) return undefined;
        throw error;
      }
    },
    async list(folder) {
      const prefix = root + folder;
      const names = new Set<string>();
      for await (const page of listPages(store, { ...options, prefix, delimiter: '/' }))
        for (const key of [...page.objects.map(({ key }) => key), ...page.prefixes].sort())
          names.add(key.slice(prefix.length).replace(/\/$/, ''));
      return [...names];
    },
    delete: (name) => store.delete(root + name, options),
  };
}
