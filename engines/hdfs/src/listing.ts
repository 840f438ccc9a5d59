import { type CallOptions, type ListedObject, type ListOptions, StoreError } from '@robustmq/engine-objects';
import type { FileStore } from '@robustmq/engine-objects/internal';
import { Paths } from './paths.ts';
import type { WebHdfs } from './webhdfs/client.ts';
import type { FileStatus } from './webhdfs/responses.ts';

/** Lists the files of the directory tree as the flat, sorted keys of an object store. */
export class Listing {
  readonly #client: WebHdfs;
  readonly #paths: Paths;
  readonly #prefix: string;

  constructor(client: WebHdfs, paths: Paths, prefix: string) {
    this.#client = client;
    this.#paths = paths;
    this.#prefix = prefix;
  }

  async list({ prefix, after = '', limit, delimiter, ...options }: ListOptions): ReturnType<FileStore['list']> {
    const own = prefix.slice(this.#prefix.length);
    const slash = own.indexOf('/');
    if (slash < 0) {
      if (delimiter !== '/') throw new StoreError('refused', 'Objects are listed by cluster', { mayBeApplied: false });
      return await this.#listClusters(prefix, after, limit, options);
    }
    const cluster = own.slice(0, slash);
    const root = `${this.#prefix}${cluster}/`;
    const objects: ListedObject[] = [];
    for await (const { name, status } of this.#objectsOf(
      cluster,
      own.slice(slash + 1),
      after.slice(root.length),
      options,
    )) {
      const key = `${root}${name}`;
      if (!key.startsWith(prefix) || compare(key, after) <= 0) continue;
      if (objects.length === limit) return { objects, prefixes: [], more: true };
      objects.push({ key, bytes: status.length, putAt: status.modificationTime });
    }
    return { objects, prefixes: [], more: false };
  }

  async #listClusters(
    prefix: string,
    after: string,
    limit: number,
    options: CallOptions,
  ): ReturnType<FileStore['list']> {
    const { directory, namePrefix } = this.#paths.clusters;
    const above = prefix.slice(0, prefix.length - namePrefix.length);
    const prefixes = (await this.#client.list(directory, options))
      .filter(({ type, pathSuffix }) => type === 'DIRECTORY' && pathSuffix.startsWith(namePrefix))
      .map(({ pathSuffix }) => `${above}${pathSuffix}/`)
      .filter((folder) => compare(folder, after) > 0)
      .toSorted(compare);
    return { objects: [], prefixes: prefixes.slice(0, limit), more: prefixes.length > limit };
  }

  /**
   * Yields a cluster's objects in name order. Skips directories whose objects all sort before `after` or cannot start
   * with `prefix`.
   */
  async *#objectsOf(
    cluster: string,
    prefix: string,
    after: string,
    options: CallOptions,
  ): AsyncGenerator<{ readonly name: string; readonly status: FileStatus }> {
    const root = this.#paths.rootOf(cluster);
    for (const entry of sorted(await this.#client.list(root, options), ({ pathSuffix }) => pathSuffix)) {
      if (entry.type === 'FILE') {
        yield { name: entry.pathSuffix, status: entry };
        continue;
      }
      const directory = entry.pathSuffix;
      const beginning = Paths.namePrefixIn(directory);
      if (beginning === undefined || beginning < after.slice(0, beginning.length)) continue;
      const common = Math.min(beginning.length, prefix.length);
      if (beginning.slice(0, common) !== prefix.slice(0, common)) continue;
      const files = (await this.#client.list(`${root}/${directory}`, options))
        .filter(({ type }) => type === 'FILE')
        .map((status) => ({ name: Paths.nameOf(directory, status.pathSuffix), status }));
      yield* sorted(files, ({ name }) => name);
    }
  }
}

function sorted<T>(entries: readonly T[], nameOf: (entry: T) => string): T[] {
  return entries.toSorted((a, b) => compare(nameOf(a), nameOf(b)));
}

/** Compares in UTF-8 byte order. */
function compare(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
