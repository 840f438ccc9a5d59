/** Finds the clusters that have a folder in a store. */
import { type ArchiveReader, RobustError, StorageError } from '@robustmq/core';
import { describeClusters, readManifest } from '@robustmq/core/internal/archive';
import type { ObjectBackend } from './backend.ts';
import { LIST_PAGE_SIZE, listPages } from './store/list-pages.ts';
import type { RetryingStore } from './store/retrying.ts';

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
  let pages = 0;
  for await (const page of listPages(store, { prefix, delimiter: '/' })) {
    clusters.push(
      ...page.prefixes.map((found) => found.slice(prefix.length, -1)).filter((name) => CLUSTER_ID_PATTERN.test(name)),
    );
    if (page.more && ++pages === MAX_CLUSTER_SEARCH_PAGES) return { clusters, isWhole: false };
  }
  return { clusters, isWhole: true };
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
