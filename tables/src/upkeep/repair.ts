/**
 * Rewrites the manifests of a table from release 0.1.1 or earlier as Iceberg's specification defines them. Each
 * snapshot keeps its id and the order of its files, which together are a streaming reader's position.
 *
 * The copies are named after the version that commits them, so no sweep from an earlier horizon deletes them. The
 * originals stay for running queries, and are swept like any replaced file.
 */
import { RobustError } from '@robustmq/core';
import type { TableContext } from '../context.ts';
import { Draft } from '../draft.ts';
import { mapRequests, pathWithRole, roleOf } from '../folder.ts';
import { encodeHistory, readHistory } from '../history.ts';
import { uriOf } from '../iceberg/location.ts';
import { toStandardManifest } from '../iceberg/manifest.ts';
import { decodeManifestList, encodeManifestList, type Manifest } from '../iceberg/manifest-list.ts';
import type { Snapshot, TableRow } from '../table-row.ts';

/** @returns the row to commit, or undefined if it was interrupted */
export async function repairManifests(
  context: TableContext,
  draft: Draft,
  isInterrupted: () => boolean,
): Promise<TableRow | undefined> {
  const { base, folder } = draft;
  const history = await readHistory(context.histories, folder, base);
  const copier = new SnapshotCopier(draft);
  const all: Snapshot[] = [];
  try {
    for (const snapshot of history.snapshots.toReversed()) {
      if (isInterrupted()) return undefined;
      all.unshift(await copier.copy(snapshot));
    }
  } catch (error) {
    // a past snapshot that has lost a file expires, so that the later ones can be repaired
    if (all.length === 0 || !(error instanceof RobustError && error.code === 'TABLE_DAMAGED')) throw error;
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

class SnapshotCopier {
  readonly #draft: Draft;
  readonly #location: string;
  /** By the original's path. Snapshots share most of their manifests. */
  readonly #copies = new Map<string, Manifest>();

  constructor(draft: Draft) {
    this.#draft = draft;
    this.#location = uriOf({ location: draft.folder.url, isStandard: true });
  }

  async copy(snapshot: Snapshot): Promise<Snapshot> {
    const list = await this.#draft.putMetadata(await this.#copyList(snapshot.list, snapshot));
    if (snapshot.deleted) {
      const changes = await this.#copyList(pathWithRole(snapshot.list, 'changes'), snapshot);
      await this.#draft.put(pathWithRole(list, 'changes'), changes);
    }
    return { ...snapshot, list };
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
