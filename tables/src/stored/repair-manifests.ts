/**
 * Rewrites the manifests of a table from release 0.1.1 or earlier as Iceberg's specification defines them. Each
 * snapshot keeps its id and the order of its files, which together are a streaming reader's position.
 *
 * The copies are named after a version beyond the horizon, which stays until they are committed, so no sweep deletes
 * them. The originals stay for running queries, and are swept like any replaced file.
 */
import { RobustError } from '@robustmq/core';
import type { TableContext } from '../context.ts';
import { Draft } from '../draft.ts';
import { mapRequests, pathWithRole, roleOf } from '../folder.ts';
import { encodeHistory, readHistory } from '../history.ts';
import { uriOf } from '../iceberg/location.ts';
import { toStandardManifest } from '../iceberg/manifest.ts';
import { decodeManifestList, encodeManifestList, type Manifest } from '../iceberg/manifest-list.ts';
import type { OpenTable } from '../open-table.ts';
import type { Snapshot, TableRow } from '../table-row.ts';

/** @param copyRecords commits new records to the table, if that is due */
export async function repairManifests(
  context: TableContext,
  table: OpenTable,
  copyRecords: () => Promise<void>,
): Promise<void> {
  const copies = await Draft.open(context, table.folder, table.row);
  const copier = new SnapshotCopier(copies);
  const discard = async (error: unknown): Promise<never> => {
    await copies.discard().catch(() => {});
    throw error;
  };
  // without a horizon there is only one snapshot, and a commit would set the horizon to the copies' version
  if (table.row.horizon !== undefined)
    await copyAhead(context, table, copier, copyRecords).catch((error) => isDamage(error) || discard(error));
  await table.change((draft) => repairedRow(context, draft, copier).catch(discard));
}

/** Copies snapshots between the table's commits, for as long as it gains on them. */
async function copyAhead(
  context: TableContext,
  table: OpenTable,
  copier: SnapshotCopier,
  copyRecords: () => Promise<void>,
): Promise<void> {
  for (let before = Number.POSITIVE_INFINITY; ;) {
    const { snapshots } = await readHistory(context.histories, table.folder, table.row);
    const missing = snapshots.filter(({ list }) => !copier.lists.has(list));
    if (missing.length >= before) return;
    before = missing.length;
    for (const snapshot of missing.toReversed()) {
      await copier.copy(snapshot);
      await copyRecords();
    }
  }
}

async function repairedRow(context: TableContext, draft: Draft, copier: SnapshotCopier): Promise<TableRow> {
  const { base, folder } = draft;
  const history = await readHistory(context.histories, folder, base);
  const all: Snapshot[] = [];
  try {
    for (const snapshot of history.snapshots.toReversed()) all.unshift(await copier.copy(snapshot));
  } catch (error) {
    // a past snapshot that has lost a file expires, so that the later ones can be repaired
    if (all.length === 0 || !isDamage(error)) throw error;
    context.logger.warn({ topic: base.topic, err: error }, 'a damaged snapshot and those before it expire early');
  }
  const older = all.slice(0, -base.snapshots.length);
  const repaired: TableRow = {
    ...base,
    isStandard: true,
    snapshots: all.slice(older.length),
    history: base.history && {
      ...base.history,
      path: await draft.putMetadata(encodeHistory({ ...history, snapshots: older }), 'history'),
      count: older.length,
    },
  };
  // the horizon can only pass the copies' version if that has a snapshot
  return await (await Draft.open(context, folder, repaired)).finish('replace');
}

function isDamage(error: unknown): boolean {
  return error instanceof RobustError && error.code === 'TABLE_DAMAGED';
}

class SnapshotCopier {
  /** The path of each copied manifest list, by the original's. */
  readonly lists = new Map<string, string>();
  readonly #draft: Draft;
  readonly #location: string;
  /** By the original's path. Snapshots share most of their manifests. */
  readonly #copies = new Map<string, Manifest>();

  constructor(draft: Draft) {
    this.#draft = draft;
    this.#location = uriOf({ location: draft.folder.url, isStandard: true });
  }

  async copy(snapshot: Snapshot): Promise<Snapshot> {
    const list = this.lists.get(snapshot.list) ?? (await this.#putLists(snapshot));
    this.lists.set(snapshot.list, list);
    return { ...snapshot, list };
  }

  async #putLists(snapshot: Snapshot): Promise<string> {
    const list = await this.#draft.putMetadata(await this.#copyList(snapshot.list, snapshot));
    if (snapshot.deleted) {
      const changes = await this.#copyList(pathWithRole(snapshot.list, 'changes'), snapshot);
      await this.#draft.put(pathWithRole(list, 'changes'), changes);
    }
    return list;
  }

  async #copyList(path: string, { id, version }: Snapshot): Promise<Buffer> {
    const manifests = decodeManifestList(await this.#draft.folder.get(path), path);
    const copies = await mapRequests(manifests, async (one) => this.#copies.get(one.path) ?? this.#copyManifest(one));
    return encodeManifestList(copies, { location: this.#location, snapshotId: id, version });
  }

  async #copyManifest(manifest: Manifest): Promise<Manifest> {
    const { path } = manifest;
    const content = toStandardManifest(await this.#draft.folder.get(path), path, this.#location);
    const copy = { ...manifest, path: await this.#draft.putMetadata(content, roleOf(path)), length: content.length };
    this.#copies.set(path, copy);
    return copy;
  }
}
