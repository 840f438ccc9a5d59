/**
 * Opens an archive without its cluster. Wraps the engine's archive reader and validates the segment data that it
 * returns.
 */

import type { ArchiveContext, ArchiveReader, EngineDefinition } from '../engine.ts';
import { RobustError, StorageError } from '../errors.ts';
import { GuardContext } from '../guard/guard-context.ts';
import { GuardedReader } from '../guard/guarded-reader.ts';
import { noopMetrics } from '../system.ts';
import { type ArchiveManifest, decodeDocument, joinTopics } from './manifest.ts';

const LIST_PAGE_SIZE = 1000;

/** @throws NOT_SUPPORTED when the engine has no shelf; what the engine throws */
export async function openArchive(
  definition: EngineDefinition,
  instance: string,
  ctx: ArchiveContext,
): Promise<ArchiveReader> {
  if (definition.openArchive === undefined)
    throw new StorageError(
      'NOT_SUPPORTED',
      `engine ${definition.name} writes no manifests, so it cannot be read without its cluster`,
      {
        where: `engine instance ${instance}`,
      },
    );
  const context = new GuardContext(
    { instance, clock: ctx.clock, metrics: noopMetrics },
    definition.capabilities.maxBatchBytes,
  );
  const inner = await definition.openArchive(ctx);
  return {
    cluster: inner.cluster,
    manifests: (options) => inner.manifests(options),
    readManifest: (number) => inner.readManifest(number),
    openReader: async (place) => {
      const where = inner.objectOf(place);
      try {
        return new GuardedReader(await inner.openReader(place), context, where, false);
      } catch (error) {
        throw context.failure(error, 'open a reader', where);
      }
    },
    objects: () => inner.objects(),
    objectOf: (place) => inner.objectOf(place),
    ...(inner.appendedAfter && { appendedAfter: inner.appendedAfter.bind(inner) }),
    ...(inner.discard && { discard: inner.discard.bind(inner) }),
    adopt: (meta, segments) => inner.adopt(meta, segments),
    close: () => inner.close(),
  };
}

/** Reads the manifest with `number`, or else the newest complete one. @throws ARCHIVE_EMPTY, CORRUPT, FORMAT_TOO_NEW */
export async function readManifest(reader: ArchiveReader, number?: number): Promise<ArchiveManifest> {
  if (number !== undefined) {
    const found = await manifestAt(reader, number);
    if (found !== undefined) return found;
    throw new StorageError('INVALID_ARGUMENT', `document ${number} is a page of a manifest`, {
      hint: 'archive ls --manifests lists the available manifests',
    });
  }
  const numbers = await manifestNumbers(reader);
  // pages after the newest manifest belong to one that was never finished
  for (const newest of numbers.reverse()) {
    const found = await manifestAt(reader, newest);
    if (found !== undefined) return found;
  }
  throw new RobustError('ARCHIVE_EMPTY', `the store holds no manifest of cluster ${reader.cluster}`, {
    hint: 'Check the endpoint, bucket, prefix and --cluster, which names a folder below the prefix and is not the id in the file CLUSTER; a cluster writes its first manifest within a minute of archiving something',
  });
}

/** The numbers of all documents in the store, including pages. */
export async function manifestNumbers(reader: ArchiveReader): Promise<number[]> {
  const numbers: number[] = [];
  for (let more = true; more; ) {
    const after = numbers.at(-1);
    const found = await reader.manifests({ ...(after === undefined ? {} : { after }), limit: LIST_PAGE_SIZE });
    numbers.push(...found);
    more = found.length === LIST_PAGE_SIZE;
  }
  return numbers;
}

/** @returns undefined when that document is a page */
async function manifestAt(reader: ArchiveReader, number: number): Promise<ArchiveManifest | undefined> {
  const document = decodeDocument(await reader.readManifest(number), number);
  if (document.kind === 'page') return undefined;
  const pages = [];
  for (let page = number - document.pages; page < number; page++)
    pages.push(decodeDocument(await reader.readManifest(page), page).topics);
  const { writtenAt, cluster, instance, otherArchives, topics } = document;
  return {
    number,
    pages: document.pages,
    writtenAt,
    cluster,
    instance,
    ...(otherArchives && { otherArchives }),
    topics: joinTopics([...pages, topics]),
  };
}
