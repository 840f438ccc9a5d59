/** Finds the clusters that have a folder in a store. */
import { type ArchiveReader, RobustError, readManifest, StorageError } from '@robustmq/core';
import { describeClusters } from '@robustmq/core/internal';
import type { ObjectBackend } from './backend.ts';
import type { RetryingStore } from './store/retrying.ts';

export const LIST_PAGE_SIZE = 1000;
/** Maximum number of listing pages searched for clusters. A shared store may contain many unrelated names. */
const MAX_CLUSTER_SEARCH_PAGES = 50;
const CLUSTER_ID_PATTERN = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/;

export async function findSingleCluster(
  store: RetryingStore,
  prefix: string,
  place: ObjectBackend['place'],
  open: (cluster: string) => ArchiveReader,
): Promise<string> {
  const { clusters, isWhole } = await clustersIn(store, prefix);
  const [only] = clusters;
  if (only !== undefined && clusters.length === 1 && isWhole) return only;
  if (!isWhole)
    throw new StorageError(
      'INVALID_ARGUMENT',
      `The ${place.noun} has more names under this prefix than the search for clusters covers (${MAX_CLUSTER_SEARCH_PAGES * LIST_PAGE_SIZE})`,
      {
        where: `${store.where}/${prefix}`,
        hint: `Name the cluster with --cluster${only === undefined ? '' : `, such as ${clusters.slice(0, 10).join(', ')}`}`,
      },
    );
  const candidates = clusters.map((cluster) => ({ cluster }));
  const described = await describeClusters(candidates, ({ cluster }) => lastWrite(open(cluster)));
  const held = only === undefined ? 'no cluster under this prefix' : `${clusters.length} clusters`;
  throw new StorageError('INVALID_ARGUMENT', `The ${place.noun} holds ${held}`, {
    where: `${store.where}/${prefix}`,
    hint: only === undefined ? `Correct ${place.settings}` : `Name one with --cluster: ${described.join(', ')}`,
  });
}

/** Lists the clusters in a store. `isWhole` is true if the list is complete. */
export async function clustersIn(
  store: RetryingStore,
  prefix: string,
): Promise<{ readonly clusters: readonly string[]; readonly isWhole: boolean }> {
  const clusters: string[] = [];
  let after: string | undefined;
  for (let pages = 0; pages < MAX_CLUSTER_SEARCH_PAGES; pages++) {
    const page = await store.list({
      prefix,
      delimiter: '/',
      limit: LIST_PAGE_SIZE,
      ...(after === undefined ? {} : { after }),
    });
    clusters.push(
      ...page.prefixes.map((found) => found.slice(prefix.length, -1)).filter((name) => CLUSTER_ID_PATTERN.test(name)),
    );
    // continue after the whole last folder: stores return the folder again if the listing starts at its name
    const last = [...page.prefixes.slice(-1).map(keyAfterFolder), ...page.objects.slice(-1).map(({ key }) => key)];
    after = last.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b))).at(-1);
    if (!page.more || after === undefined) return { clusters, isWhole: true };
  }
  return { clusters, isWhole: false };
}

/**
 * Returns a key that sorts after everything in `folder` (`0` follows `/` in ASCII). A listing that starts after this
 * key misses only the key itself, which could only name an object, never a cluster.
 */
function keyAfterFolder(folder: string): string {
  return `${folder.slice(0, -1)}0`;
}

async function lastWrite(reader: ArchiveReader) {
  try {
    const { writtenAt, additions, topics } = await readManifest(reader);
    return { at: additions?.writtenAt ?? writtenAt, text: 'last manifest', topics: topics.map(({ name }) => name) };
  } catch (error) {
    if (!(error instanceof RobustError)) throw error;
    return { at: 0, text: error.code === 'ARCHIVE_EMPTY' ? 'no manifest' : error.message };
  }
}
