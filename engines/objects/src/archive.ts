/**
 * Reads the store without Meta: the manifests, the segment images that they point to, and any other objects. Apart from
 * snapshots, this is the only part of the engine that lists objects.
 */
import {
  type AppendedSegment,
  type ArchiveContext,
  type ArchivePlace,
  type ArchiveReader,
  type Clock,
  isStorageError,
  type Meta,
  type MetaMutation,
  noopMetrics,
  type Random,
  type SegmentReader,
  type ShelvedSegment,
  StorageError,
} from '@robustmq/core';
import type { ObjectBackend } from './backend.ts';
import { openImage } from './image/image-reader.ts';
import { IndexCache } from './image/index-cache.ts';
import { MANIFEST_PREFIX, MARKER_OBJECT, manifestObject, ObjectNames } from './keys.ts';
import { type ListedLog, type LogScan, scanLogs } from './log/log-scan.ts';
import { adoptRuns, isRunsPlace, openRuns } from './log/restored-runs.ts';
import {
  ADOPTED_SESSION_NAME,
  checkpointKey,
  MEDIUM_KEY,
  mediumCodec,
  objectCodec,
  objectKey,
  type Place,
  type SegmentRow,
  segmentCodec,
  segmentKey,
} from './meta/rows.ts';
import { appendedKey, readsOf } from './read/appended.ts';
import { PieceCache } from './read/piece-cache.ts';
import type { ObjectSettings } from './settings.ts';
import { RequestBudget } from './store/budget.ts';
import { Meter } from './store/meter.ts';
import type { ListedObject, ObjectInfo } from './store/port.ts';
import { RetryingStore } from './store/retrying.ts';
import { markerAfterRestore, uidOfMarker } from './store-ownership.ts';

const INDEX_CACHE_FRACTION = 1 / 8;
const LIST_PAGE_SIZE = 1000;
/** Maximum number of listing pages searched for clusters. A shared store may contain many unrelated names. */
const MAX_CLUSTER_SEARCH_PAGES = 50;
const CLUSTER_ID_PATTERN = /^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$/;
/** Matches objects that hold segment data: images, and appended data that has no image yet. */
const SEGMENT_OBJECT_PATTERN = /^[0-9a-f]{4}\/(seg|log)\//;
const LOG_OBJECT_PATTERN = /^[0-9a-f]{4}\/log\//;
/**
 * A LIST may lag, and a manifest that it does not show yet would be the latest one. So each number above the highest
 * listed one is probed until this many in a row are missing. Gaps occur because the numbers of failed writes are never
 * reused and old manifests are deleted.
 */
const MAX_MANIFEST_GAP = 256;
const PROBE_CONCURRENCY = 32;
/** Segments adopted per round trip to Meta. */
const ADOPT_BATCH_SIZE = 50;

/** Opens the archive in a store. */
export async function openObjectArchive(
  ctx: ArchiveContext<ObjectSettings>,
  backend: ObjectBackend,
): Promise<ArchiveReader> {
  const { config: settings } = ctx;
  const store = operatorStore(ctx, backend);
  try {
    const cluster = ctx.cluster ?? (await findSingleCluster(store, settings.prefix, backend.place));
    return new ObjectArchive(store, settings, cluster, { ...ctx, hasFiles: backend.fileBytes !== undefined });
  } catch (error) {
    await store.close();
    throw error;
  }
}

/** Creates a store for operator commands. It has no request budget, which only applies to a running instance. */
export function operatorStore(ctx: ArchiveContext<ObjectSettings>, backend: ObjectBackend): RetryingStore {
  const { config: settings, clock, random } = ctx;
  return new RetryingStore({
    store: backend.store,
    settings,
    hints: backend.hints,
    budget: new RequestBudget({}, clock),
    meter: new Meter('archive', noopMetrics, settings.prices, () => {}),
    clock,
    random,
    isConditional: () => false,
    checkKey: () => `${settings.prefix}${MARKER_OBJECT}`,
    health: () => {},
  });
}

async function findSingleCluster(store: RetryingStore, prefix: string, place: ObjectBackend['place']): Promise<string> {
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
  throw new StorageError(
    'INVALID_ARGUMENT',
    only === undefined
      ? `The ${place.noun} holds no cluster under this prefix`
      : `The ${place.noun} holds ${clusters.length} clusters`,
    {
      where: `${store.where}/${prefix}`,
      hint:
        only === undefined
          ? `Correct ${place.settings}`
          : `Name one with --cluster: ${clusters.slice(0, 10).join(', ')}`,
    },
  );
}

/** Lists the clusters in a store. `isWhole` is true if the list is complete. */
async function clustersIn(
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

class ObjectArchive implements ArchiveReader {
  readonly cluster: string;
  readonly #store: RetryingStore;
  readonly #settings: ObjectSettings;
  readonly #names: ObjectNames;
  readonly #world: { readonly clock: Clock; readonly random: Random };
  readonly #pieces: PieceCache;
  readonly #indexes: IndexCache;
  readonly #hasFiles: boolean;
  #logs: Promise<LogScan> | undefined;

  constructor(
    store: RetryingStore,
    settings: ObjectSettings,
    cluster: string,
    { clock, random, hasFiles }: Pick<ArchiveContext, 'clock' | 'random'> & { readonly hasFiles: boolean },
  ) {
    this.#hasFiles = hasFiles;
    this.cluster = cluster;
    this.#store = store;
    this.#settings = settings;
    this.#names = new ObjectNames(settings.prefix, cluster);
    this.#world = { clock, random };
    const { pieceBytes, cacheBytes } = settings;
    const reads = readsOf(store);
    this.#pieces = new PieceCache(reads, {
      clock,
      pieceBytes,
      cacheBytes: Math.floor(cacheBytes * (1 - INDEX_CACHE_FRACTION)),
    });
    this.#indexes = new IndexCache(reads, this.#pieces, { limitBytes: Math.floor(cacheBytes * INDEX_CACHE_FRACTION) });
  }

  async clusters(): Promise<readonly string[]> {
    return (await clustersIn(this.#store, this.#settings.prefix)).clusters;
  }

  async manifests({ after = 0, limit }: { readonly after?: number; readonly limit: number }): Promise<number[]> {
    const prefix = this.#names.keyOf(MANIFEST_PREFIX);
    const numbers: number[] = [];
    for await (const { key } of this.#list(prefix, this.#names.keyOf(manifestObject(after)))) {
      const number = Number(key.slice(prefix.length));
      if (Number.isSafeInteger(number)) numbers.push(number);
      if (numbers.length >= limit) return numbers;
    }
    for await (const number of this.#manifestsAbove(numbers.at(-1) ?? after)) {
      numbers.push(number);
      if (numbers.length >= limit) break;
    }
    return numbers;
  }

  async readManifest(number: number): Promise<Uint8Array> {
    const key = this.#names.keyOf(manifestObject(number));
    const found = await this.#headManifest(number);
    if (found === undefined)
      throw new StorageError('IO_ERROR', 'There is no such manifest', {
        where: `${this.#store.where}, ${key}`,
        hint: 'List the manifests with archive ls --manifests, and select another one with --manifest',
      });
    return found.bytes === 0 ? new Uint8Array(0) : this.#store.getRange(key, 0, found.bytes);
  }

  async openReader(place: ArchivePlace): Promise<SegmentReader> {
    if (isRunsPlace(place)) return openRuns(place, this.#pieces, this.#names);
    const { uid, object, from, at, bytes, objectBytes } = parseArchivePlace(place);
    return await openImage(
      this.#pieces,
      { key: appendedKey(this.#names.keyOf(object), from), at, bytes, objectBytes },
      {
        indexes: this.#indexes,
        readAheadPieces: this.#settings.readAheadPieces,
        for: [],
        priority: 'hot',
        expect: { uid: uid.replaceAll('-', '') },
      },
    );
  }

  async *objects(): AsyncGenerator<{ readonly name: string; readonly bytes: number; readonly putAt: number }> {
    for await (const { key, bytes, putAt } of this.#list(this.#names.root)) {
      const name = key.slice(this.#names.root.length);
      if (SEGMENT_OBJECT_PATTERN.test(name)) yield { name, bytes, putAt };
    }
  }

  objectOf(place: ArchivePlace): string {
    return this.objectsOf(place)[0] ?? '';
  }

  objectsOf(place: ArchivePlace): string[] {
    return isRunsPlace(place) ? place.runs.map(({ object }) => object) : [parseArchivePlace(place).object];
  }

  async appendedSegments(): Promise<readonly AppendedSegment[]> {
    return (await this.#scanLogs()).segments;
  }

  async appendedAfter(manifest: number): Promise<number> {
    // both times are the store's, so the clocks of the nodes do not matter
    let since = manifest === 0 ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
    for await (const { putAt } of this.#list(this.#names.keyOf(manifestObject(manifest)))) since = putAt;
    const { unread } = await this.#scanLogs();
    return unread.reduce((sum, { bytes, putAt, isDamaged }) => (isDamaged || putAt > since ? sum + bytes : sum), 0);
  }

  #scanLogs(): Promise<LogScan> {
    this.#logs ??= scanLogs({
      objects: this.#logObjects(),
      hasFiles: this.#hasFiles,
      read: (name, at, bytes) => this.#store.getRange(this.#names.keyOf(name), at, bytes),
    }).catch((error: unknown) => {
      this.#logs = undefined;
      throw error;
    });
    return this.#logs;
  }

  async *#logObjects(): AsyncGenerator<ListedLog> {
    for await (const object of this.objects()) if (LOG_OBJECT_PATTERN.test(object.name)) yield object;
  }

  async adopt(meta: Meta, all: readonly ShelvedSegment[]): Promise<{ readonly incarnation: string }> {
    await this.#takeOwnership(meta);
    const target = { meta, store: this.#store, names: this.#names, random: this.#world.random };
    for (const one of all) if (isRunsPlace(one.place)) await adoptRuns(target, one, one.place);
    const segments = all.filter(({ place }) => !isRunsPlace(place));
    for (let at = 0; at < segments.length; at += ADOPT_BATCH_SIZE) {
      const some = segments.slice(at, at + ADOPT_BATCH_SIZE);
      const results = await meta.commitEach(some.map((segment) => this.#adoptMutation(segment, 0)));
      for (const segment of some.filter((_, index) => !results[index]?.ok)) {
        // a backup may know the segment only by write-ahead objects that have since been deleted
        const found = await meta.get(segmentKey(segment.id));
        if (found !== undefined && segmentCodec.decode(found.value, found.key).place === undefined)
          await meta.commit(this.#adoptMutation(segment, found.revision));
      }
    }
    return { incarnation: this.cluster };
  }

  /** The sweeper deletes an ended session's objects that nothing references. */
  async discard(meta: Meta, objects: readonly { readonly name: string; readonly bytes: number }[]): Promise<void> {
    for (let at = 0; at < objects.length; at += ADOPT_BATCH_SIZE)
      await meta.commitEach(
        objects.slice(at, at + ADOPT_BATCH_SIZE).map(({ name, bytes }) => {
          const key = objectKey(name);
          const kind = LOG_OBJECT_PATTERN.test(name) ? 'log' : 'segment';
          const value = objectCodec.encode({ kind, state: 'stored', life: ADOPTED_SESSION_NAME, bytes });
          return { id: this.#world.random.uuid(), guards: [{ key, revision: 0 }], puts: [{ key, value }] };
        }),
      );
  }

  close(): Promise<void> {
    return this.#store.close();
  }

  /**
   * Takes ownership of the store before relying on its content. The cluster that wrote the store deletes nothing there
   * once it has read the new marker.
   */
  async #takeOwnership(meta: Meta): Promise<void> {
    const found = await meta.get(MEDIUM_KEY);
    const known = found === undefined ? undefined : mediumCodec.decode(found.value, found.key);
    if (known !== undefined && known.cluster !== this.cluster)
      throw new StorageError(
        'INSTANCE_CHANGED',
        `Meta has another cluster's archive under this name (${known.cluster})`,
        {
          hint: 'Restore into an empty data directory, or under another instance name',
        },
      );
    if (known?.marked === true) return;
    const mark = known?.mark ?? markerAfterRestore(this.cluster, this.#world);
    const put = async (marked: boolean): Promise<void> => {
      const value = mediumCodec.encode({ cluster: this.cluster, marked, mark });
      await meta.commit({ id: this.#world.random.uuid(), puts: [{ key: MEDIUM_KEY, value }] });
    };
    // record the marker in Meta first, so that an interrupted restore writes the same marker when it is repeated
    await put(false);
    await this.#store.put(this.#names.keyOf(MARKER_OBJECT), [Buffer.from(mark)], uidOfMarker(mark));
    await put(true);
  }

  #adoptMutation({ id, base, end, epoch, place }: ShelvedSegment, revision: number): MetaMutation {
    const { uid, ...found } = parseArchivePlace(place);
    // the image records its segment's uid, which is checked against the row
    const row: SegmentRow = { uid, life: ADOPTED_SESSION_NAME, base, epoch, end, place: found };
    const key = segmentKey(id);
    return {
      id: this.#world.random.uuid(),
      guards: [{ key, revision }],
      deletes: [checkpointKey(uid)],
      puts: [
        { key, value: segmentCodec.encode(row) },
        {
          key: objectKey(found.object),
          value: objectCodec.encode({ kind: 'segment', state: 'stored', life: ADOPTED_SESSION_NAME }),
        },
      ],
    };
  }

  async *#manifestsAbove(from: number): AsyncGenerator<number> {
    if (!(await this.#reportsMissingObjects(from + 1))) return;
    for (let next = from + 1, highest = from; next <= highest + MAX_MANIFEST_GAP; next += PROBE_CONCURRENCY) {
      const numbers = Array.from({ length: PROBE_CONCURRENCY }, (_, i) => next + i);
      const found = await Promise.all(numbers.map((number) => this.#headManifest(number)));
      for (const number of numbers.filter((_, i) => found[i] !== undefined)) {
        yield number;
        highest = number;
      }
    }
  }

  /**
   * If a user may list only part of a bucket, S3 denies access instead of reporting that an object is missing. The LIST
   * result has to suffice in that case.
   */
  async #reportsMissingObjects(number: number): Promise<boolean> {
    try {
      await this.#headManifest(number);
      return true;
    } catch (error) {
      if (isStorageError(error, 'STORE_DENIED')) return false;
      throw error;
    }
  }

  #headManifest(number: number): Promise<ObjectInfo | undefined> {
    return this.#store.head(this.#names.keyOf(manifestObject(number)));
  }

  async *#list(prefix: string, from?: string): AsyncGenerator<ListedObject> {
    for (let after = from, more = true; more; ) {
      const page = await this.#store.list({ prefix, limit: LIST_PAGE_SIZE, ...(after === undefined ? {} : { after }) });
      yield* page.objects;
      after = page.objects.at(-1)?.key;
      more = page.more && after !== undefined;
    }
  }
}

function parseArchivePlace(place: ArchivePlace): Place & { readonly uid: string } {
  const { uid, object, from, at, bytes, objectBytes } = place;
  const isNamed = typeof uid === 'string' && typeof object === 'string';
  if (isNamed && [at, bytes, objectBytes, from ?? 0].every(Number.isSafeInteger))
    // every field was validated above
    return {
      uid,
      object,
      at,
      bytes,
      objectBytes,
      ...(from === undefined ? {} : { from }),
    } as Place & { readonly uid: string };
  throw new StorageError('CORRUPT', `${JSON.stringify(place)} is not a valid location in a store`);
}
