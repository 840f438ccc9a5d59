export const BASES = ['file-objects', 'log-key-value', 'http-objects', 'http-key-value'] as const;
export type Base = (typeof BASES)[number];
export type Bug = (typeof REPORTS)[number]['name'];

export const REPORTS = [
  {
    name: 'short-write',
    caughtBy: 'OBJECT-017',
    base: 'file-objects',
    url: 'https://github.com/fabiospampinato/atomically/pull/18',
    summary: 'A write that a full disk cuts short counts as complete, and the truncated file is published.',
  },
  {
    name: 'write-in-place',
    caughtBy: 'OBJECT-017',
    base: 'file-objects',
    url: 'https://github.com/risingwavelabs/risingwave/issues/15154',
    summary: 'An object is written under its final name, so a crash leaves it empty or partial.',
  },
  {
    name: 'overwrite-keeps-tail',
    caughtBy: 'OBJECT-001',
    base: 'file-objects',
    url: 'https://github.com/apache/opendal/issues/922',
    summary: 'Replacing an object with a shorter one keeps the end of the old one.',
  },
  {
    name: 'no-directory-sync',
    caughtBy: 'OBJECT-018',
    base: 'file-objects',
    url: 'https://github.com/getnora-io/nora/pull/723',
    summary: 'No directory is synced after the rename, so a power cut can undo an acknowledged put.',
  },
  {
    name: 'read-error-as-missing',
    caughtBy: 'OBJECT-019',
    base: 'file-objects',
    url: 'https://github.com/LionSR/TeXRA/pull/9971',
    summary: 'An I/O error during a read is reported as a missing object.',
  },
  {
    name: 'append-after-torn-tail',
    caughtBy: 'KV-017',
    base: 'log-key-value',
    url: 'https://github.com/pmcfadin/cqlite/issues/1390',
    summary: 'Recovery keeps a torn record, which hides all later batches from the next recovery.',
  },
  {
    name: 'append-after-failed-write',
    caughtBy: 'KV-017',
    base: 'log-key-value',
    url: 'https://github.com/fjall-rs/fjall/issues/308',
    summary: 'A failed write leaves part of a record, which hides all later batches from recovery.',
  },
  {
    name: 'large-batch-split',
    caughtBy: 'KV-017',
    base: 'log-key-value',
    url: 'https://github.com/dgraph-io/badger/issues/2024',
    summary: 'A large batch is committed in pieces, so a crash leaves only some of its changes.',
  },
  {
    name: 'signed-range-end',
    caughtBy: 'KV-001',
    base: 'log-key-value',
    url: 'https://github.com/lmdbjava/lmdbjava/issues/228',
    summary: 'A scan compares keys with its bound as signed bytes, although they are sorted as unsigned bytes.',
  },
  {
    name: 'merge-drops-tombstones',
    caughtBy: 'KV-022',
    base: 'log-key-value',
    url: 'https://github.com/basho/bitcask/issues/82',
    summary: 'A merge drops a tombstone while an older file has the value, which returns after a restart.',
  },
  {
    name: 'empty-page-ends-list',
    caughtBy: 'OBJECT-005',
    base: 'http-objects',
    url: 'https://github.com/ClickHouse/ClickHouse/pull/109761',
    summary: 'A long listing stops at an empty page that has a continuation token.',
  },
  {
    name: 'upload-retry-loses-bytes',
    caughtBy: 'OBJECT-014',
    base: 'http-objects',
    url: 'https://github.com/Azure/azure-storage-python/issues/449',
    summary: 'After a connection error, the retry of a large upload succeeds with only part of the data.',
  },
  {
    name: 'second-resume-leaves-zeros',
    caughtBy: 'OBJECT-015',
    base: 'http-objects',
    url: 'https://github.com/Azure/azure-storage-net/issues/763',
    summary: 'A download that is interrupted twice requests too few bytes, and returns zeros for the rest.',
  },
  {
    name: 'block-end-ignores-offset',
    caughtBy: 'OBJECT-021',
    base: 'http-objects',
    url: 'https://github.com/Azure/azure-storage-js/issues/79',
    summary: 'A download in blocks uses its length as its end position, which is wrong unless the offset is 0.',
  },
  {
    name: 'cached-listing',
    caughtBy: 'OBJECT-004',
    base: 'http-objects',
    url: 'https://github.com/fsspec/gcsfs/issues/647',
    summary: 'A client caches listings until its own next write, and misses the changes of other clients.',
  },
  {
    name: 'first-page-only',
    caughtBy: 'KV-021',
    base: 'http-key-value',
    url: 'https://github.com/scalar-labs/scalardb/pull/534',
    summary: 'A range ends early when the service cuts its response at 1 MiB.',
  },
  {
    name: 'condition-retried',
    caughtBy: 'KV-014',
    base: 'http-key-value',
    url: 'https://github.com/etcd-io/etcd/issues/8998',
    summary: 'A conditional write is resent after a lost response, and reports a conflict with itself.',
  },
  {
    name: 'error-status-as-success',
    caughtBy: 'KV-015',
    base: 'http-key-value',
    url: 'https://github.com/netlify/primitives/issues/741',
    summary: 'A conditional write treats every status except 412 as success, including 503.',
  },
  {
    name: 'value-truncated',
    caughtBy: 'KV-002',
    base: 'http-key-value',
    url: 'https://github.com/google/trillian/issues/596',
    summary: 'Values are cut to the 65,535 bytes of a MySQL BLOB column without an error.',
  },
  {
    name: 'replica-read',
    caughtBy: 'KV-010',
    base: 'http-key-value',
    url: 'https://github.com/GetTerminus/dynamo-store/issues/11',
    summary: 'A get does not ask for a consistent read, so it sometimes misses a recent write.',
  },
] as const;

/** @param name a bug, or a base for the correct store */
export function findStore(name: string): { readonly base: Base; readonly bug: Bug | undefined } {
  const report = REPORTS.find((each) => each.name === name);
  const base = report?.base ?? BASES.find((each) => each === name);
  if (base === undefined) throw new Error(`Unknown store "${name}". Use a base or a bug from reports.ts.`);
  return { base, bug: report?.name };
}
