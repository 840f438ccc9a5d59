/**
 * HDFS as a store of objects and appendable files. A file gets its final name only when it is complete: it is written
 * to this session's work folder, closed, and renamed. The NameNode renames atomically, even under concurrent requests.
 * Files that a failure leaves in the folder are deleted at this process's next cleanup, or with the whole folder after
 * its session has ended.
 */
import type { Logger } from '@robustmq/core';
import {
  type AppendOptions,
  type CallOptions,
  type FileStore,
  type ListedObject,
  type ListOptions,
  type ObjectInfo,
  type PutOptions,
  StoreError,
} from '@robustmq/engine-objects';
import { Paths } from './paths.ts';
import type { CreateOptions, FileStatus, FileWrite, WebHdfs } from './webhdfs/client.ts';

/**
 * Identifies the attempt that created a file, so that after a lost response the file is not mistaken for another
 * writer's.
 */
const UID_ATTRIBUTE = 'user.robust.uid';
/** Maximum number of directories cached as existing. */
const MAX_DIRECTORIES = 4096;
const WRITE_BUFFER_BYTES = 1024 * 1024;
/** Maximum number of temporary files deleted in one cleanup. */
const CLEANUP_BATCH_SIZE = 8;

export interface HdfsStoreOptions {
  readonly client: WebHdfs;
  readonly path: string;
  readonly prefix: string;
  readonly replication: number | undefined;
  readonly logger?: Pick<Logger, 'warn'> | undefined;
}

interface Upload {
  readonly write: FileWrite;
  /** Bytes sent so far. */
  bytes: number;
  readonly uid: string;
  /** The latest part's write. Parts are chained so that they are written in the order of the calls. */
  last: Promise<void>;
  parts: number;
  isWritten: boolean;
  isMarked: boolean;
}

export class HdfsStore implements FileStore {
  readonly where: string;
  readonly #options: HdfsStoreOptions;
  readonly #client: WebHdfs;
  readonly #paths: Paths;
  readonly #directories = new Set<string>();
  /** Clusters whose marker file has been seen. While the marker is missing, no directory is recreated there. */
  readonly #marked = new Set<string>();
  readonly #uploads = new Map<string, Upload>();
  /** Paths of abandoned files in the work folder. */
  readonly #abandoned = new Set<string>();
  /** Files for which a request to close them is in flight. */
  readonly #closing = new Set<string>();
  #folder: string | undefined;
  #temporaryCount = 0;
  #hasAttributes = true;
  /** Whether the directory is erasure coded. If so, only a file created as replicated accepts appends. */
  #isErasureCoded = false;
  #warnedNoAppends = false;

  constructor(options: HdfsStoreOptions) {
    this.#options = options;
    this.#client = options.client;
    this.#paths = new Paths(options.path, options.prefix);
    this.where = `${options.client.where}${options.path}`;
  }

  workIn(folder: string): void {
    this.#folder = folder;
  }

  /**
   * @returns a warning for the operator about the directory. Called at startup, when the directory may not exist yet.
   */
  async warning(): Promise<string | undefined> {
    try {
      this.#isErasureCoded = (await this.#client.status(this.#options.path, {}))?.ecBit === true;
    } catch (error) {
      // erasure coding is also detected when the first file is created
      if (!(error instanceof StoreError)) throw error;
    }
    return this.#isErasureCoded ? this.#erasureCodingWarning() : undefined;
  }

  async put(key: string, body: readonly Uint8Array[], { uid, ifAbsent, signal }: PutOptions): Promise<void> {
    const options = callOptions(signal);
    const temporary = this.#temporary(uid);
    await this.#abandonOnError(temporary, async () => {
      await this.#create(temporary, key, body, options);
      await this.#setUid(temporary, uid, options);
      if (ifAbsent === true) await this.#publish(temporary, key, options);
      else await this.#replace(temporary, key, options);
    });
    this.#noteMarker(key);
  }

  async append(
    key: string,
    at: number,
    body: readonly Uint8Array[] | AsyncIterable<Uint8Array>,
    { signal, takesNoMore }: AppendOptions = {},
  ): Promise<void> {
    const options = callOptions(signal);
    const path = this.#paths.of(key);
    if (at > 0) {
      const bytes = await writeAll(await this.#client.append(path, options), body, options);
      await this.#checkLength(path, at + bytes, options);
      return;
    }
    const temporary = this.#temporary('file');
    await this.#abandonOnError(temporary, async () => {
      const inCopies = this.#isErasureCoded;
      const made = await this.#create(temporary, key, body, { ...options, replicated: inCopies });
      if (made.ecBit === true) {
        this.#onErasureCoded(inCopies);
        takesNoMore?.();
      }
      try {
        await this.#publish(temporary, key, options);
      } catch (error) {
        // no other writer creates this name: another NameNode renamed the file, and its response was lost
        if (!isStoreError(error, 'exists')) throw error;
      }
    });
  }

  async getRange(key: string, at: number, bytes: number, options: CallOptions = {}): Promise<Uint8Array> {
    return await this.#read(this.#paths.of(key), at, bytes, options);
  }

  async getTail(
    key: string,
    bytes: number,
    options: CallOptions = {},
  ): Promise<{ readonly bytes: Uint8Array; readonly size: number }> {
    const path = this.#paths.of(key);
    const found = await this.#client.status(path, options);
    if (found === undefined) throw new StoreError('not-found', `${path} does not exist`, { mayBeApplied: false });
    this.#noteMarker(key);
    const size = found.length;
    const wanted = Math.min(bytes, size);
    if (wanted === 0) return { bytes: new Uint8Array(0), size };
    return { bytes: await this.#read(path, size - wanted, wanted, options), size };
  }

  async head(key: string, options: CallOptions = {}): Promise<ObjectInfo | undefined> {
    const path = this.#paths.of(key);
    const found = await this.#client.status(path, options);
    if (found?.type !== 'FILE') return undefined;
    return { bytes: found.length, uid: this.#hasAttributes ? await this.#uidOf(path, options) : undefined };
  }

  async list({ prefix, after = '', limit, delimiter, ...options }: ListOptions): ReturnType<FileStore['list']> {
    const own = prefix.slice(this.#options.prefix.length);
    const slash = own.indexOf('/');
    if (slash < 0) {
      if (delimiter !== '/') throw new StoreError('refused', 'Objects are listed by cluster', { mayBeApplied: false });
      return await this.#listClusters(prefix, after, limit, options);
    }
    const cluster = own.slice(0, slash);
    const root = `${this.#options.prefix}${cluster}/`;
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

  async delete(key: string, options: CallOptions = {}): Promise<void> {
    await this.#client.delete(this.#paths.of(key), { ...options, recursive: false });
  }

  get left(): number {
    return this.#abandoned.size;
  }

  async tidyUp(options: CallOptions = {}): Promise<void> {
    for (const path of [...this.#abandoned].slice(0, CLEANUP_BATCH_SIZE)) {
      await this.#client.delete(path, { ...options, recursive: false });
      this.#abandoned.delete(path);
    }
  }

  async deleteFolder(folder: string, options: CallOptions = {}): Promise<void> {
    await this.#client.delete(this.#paths.of(folder).replace(/\/$/, ''), { ...options, recursive: true });
  }

  async beginUpload(key: string, { uid, signal }: PutOptions): Promise<string> {
    const path = this.#temporary(uid);
    const options = callOptions(signal);
    return await this.#abandonOnError(path, async () => {
      await this.#ensureDirectory(path, key, options);
      const write = await this.#client.create(path, this.#options.replication, options).catch((error: unknown) => {
        throw this.#mapMissingDirectory(path, error);
      });
      this.#uploads.set(path, {
        write,
        bytes: 0,
        uid,
        last: Promise.resolve(),
        parts: 0,
        isWritten: false,
        isMarked: false,
      });
      return path;
    });
  }

  async putPart(
    key: string,
    upload: string,
    part: number,
    body: readonly Uint8Array[],
    options: CallOptions = {},
  ): Promise<string> {
    const found = this.#upload(key, upload);
    if (part !== found.parts + 1) throw noUpload(key, `part ${part} cannot follow part ${found.parts}`);
    found.parts = part;
    const writing = found.last.then(async () => {
      for (const chunk of body) {
        await found.write.write(chunk, options);
        found.bytes += chunk.length;
      }
    });
    found.last = writing;
    writing.catch(() => this.#uploads.delete(upload)); // the upload cannot continue after a failed part
    await writing;
    return String(part);
  }

  async completeUpload(
    key: string,
    upload: string,
    parts: readonly string[],
    { signal }: CallOptions = {},
  ): Promise<void> {
    const options = callOptions(signal);
    const found = this.#upload(key, upload);
    if (parts.length !== found.parts) throw noUpload(key, `it has ${found.parts} parts, not ${parts.length}`);
    if (!found.isWritten) {
      try {
        await found.last;
        await found.write.end(options);
        await this.#checkLength(upload, found.bytes, options);
        found.isWritten = true;
      } catch (error) {
        this.#uploads.delete(upload);
        throw this.#mapMissingDirectory(upload, error);
      }
    }
    if (!found.isMarked) {
      await this.#setUid(upload, found.uid, options);
      found.isMarked = true;
    }
    try {
      await this.#publish(upload, key, options);
    } catch (error) {
      // the response to an earlier rename may have been lost
      const isOurs = isStoreError(error, 'exists') && (await this.head(key, options))?.uid === found.uid;
      if (!isOurs) throw error;
    }
    this.#uploads.delete(upload);
  }

  async abortUpload(_key: string, upload: string, options: CallOptions = {}): Promise<void> {
    this.#uploads.get(upload)?.write.destroy();
    this.#uploads.delete(upload);
    await this.#client.delete(upload, { ...options, recursive: false });
  }

  close(): void {
    for (const { write } of this.#uploads.values()) write.destroy();
    this.#uploads.clear();
    this.#client.close();
  }

  async #read(path: string, at: number, bytes: number, options: CallOptions): Promise<Uint8Array> {
    try {
      return await this.#client.read(path, at, bytes, options);
    } catch (error) {
      if (!(error instanceof StoreError) || error.trouble !== 'unclosed') throw error;
      const refusal = await this.#recoverLease(path, options);
      if (refusal === undefined) throw error;
      const { trouble, message, mayBeApplied, code, status } = error;
      throw new StoreError(trouble, `${message}; asked to close it: ${refusal.message}`, {
        mayBeApplied,
        code,
        status,
        cause: refusal,
      });
    }
  }

  /**
   * If all DataNodes of an open file's last block are killed, the file is unreadable, including data acknowledged long
   * before (HDFS-17863), until the NameNode recovers the writer's lease. The NameNode does that automatically after 20
   * minutes, or, if another writer asks for the file, one minute after it last heard from the previous writer. WebHDFS
   * has no `recoverLease`, so an empty append triggers the recovery. Where the first recovery attempt hits a generation
   * stamp that the NameNode has issued twice, the second one succeeds.
   * @returns the error of the request, unless it only means that the lease has not expired yet
   */
  async #recoverLease(path: string, options: CallOptions): Promise<StoreError | undefined> {
    if (this.#closing.has(path)) return undefined;
    this.#closing.add(path);
    try {
      await writeAll(await this.#client.append(path, options), [], options);
      return undefined;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      // the append is rejected while the file is open, and the next read tries again
      return error.trouble === 'conflict' ? undefined : error;
    } finally {
      this.#closing.delete(path);
    }
  }

  /**
   * Called when a file meant for appends turns out to be erasure coded.
   * @param wasAsked whether a replicated file was requested
   */
  #onErasureCoded(wasAsked: boolean): void {
    const { logger, path } = this.#options;
    if (!this.#isErasureCoded) {
      this.#isErasureCoded = true;
      logger?.warn({ path }, this.#erasureCodingWarning());
    } else if (wasAsked && !this.#warnedNoAppends) {
      this.#warnedNoAppends = true;
      logger?.warn(
        { path },
        `This gateway cannot create replicated files because ${path} is erasure coded, so each flush creates its own file: configure the NameNodes instead of the gateway, or run ${replicate(path)}`,
      );
    }
  }

  #erasureCodingWarning(): string {
    const { path } = this.#options;
    return `${path} is erasure coded, and such files do not support appends, so files that need appends are created as replicated. To replicate all files, run ${replicate(path)}`;
  }

  #upload(key: string, upload: string): Upload {
    const found = this.#uploads.get(upload);
    if (found === undefined) throw noUpload(key, 'the connection of the upload has closed');
    return found;
  }

  /** Returns a temporary path that is unique to this attempt. */
  #temporary(uid: string): string {
    const folder = this.#folder ?? `${this.#options.prefix}none/tmp/`;
    return this.#paths.of(`${folder}${uid}-${this.#temporaryCount++}`);
  }

  async #abandonOnError<T>(path: string, run: () => Promise<T>): Promise<T> {
    try {
      return await run();
    } catch (error) {
      this.#abandoned.add(path);
      throw error;
    }
  }

  async #create(
    path: string,
    key: string,
    body: readonly Uint8Array[] | AsyncIterable<Uint8Array>,
    { replicated: inCopies = false, ...options }: CreateOptions,
  ): Promise<FileStatus> {
    await this.#ensureDirectory(path, key, options);
    try {
      const write = await this.#client.create(path, this.#options.replication, { ...options, replicated: inCopies });
      return await this.#checkLength(path, await writeAll(write, body, options), options);
    } catch (error) {
      throw asNotApplied(this.#mapMissingDirectory(path, error));
    }
  }

  /**
   * Handles a newly created file whose directory has disappeared: the next attempt recreates the directory, if that is
   * allowed.
   */
  #mapMissingDirectory(path: string, error: unknown): unknown {
    if (!isStoreError(error, 'not-found')) return error;
    this.#directories.delete(directoryOf(path));
    return new StoreError('conflict', `The directory of ${path} is gone`, { mayBeApplied: false, cause: error });
  }

  #noteMarker(key: string): void {
    if (this.#paths.markerOf(key) === this.#paths.of(key)) this.#marked.add(this.#paths.markerOf(key));
  }

  /**
   * Checks that the file has exactly the bytes that were sent.
   * @throws conflict if an intermediary or another writer has truncated or extended it
   */
  async #checkLength(path: string, bytes: number, options: CallOptions): Promise<FileStatus> {
    const found = await this.#client.status(path, options);
    if (found?.length === bytes) return found;
    throw new StoreError('conflict', `${path} has ${found?.length ?? 'no'} bytes, not ${bytes}`, {
      mayBeApplied: true,
    });
  }

  async #setUid(path: string, uid: string, options: CallOptions): Promise<void> {
    if (!this.#hasAttributes) return;
    try {
      await this.#client.setAttribute(path, UID_ATTRIBUTE, uid, options);
    } catch (error) {
      // the cluster may not support extended attributes; a lost response is then reported as such
      if (!isAttributesUnsupported(error)) throw asNotApplied(error);
      this.#hasAttributes = false;
    }
  }

  async #uidOf(path: string, options: CallOptions): Promise<string | undefined> {
    try {
      return await this.#client.attribute(path, UID_ATTRIBUTE, options);
    } catch (error) {
      if (isStoreError(error, 'refused') || isStoreError(error, 'not-found')) return undefined;
      throw error;
    }
  }

  /** @throws exists */
  async #publish(from: string, key: string, options: CallOptions): Promise<void> {
    const to = this.#paths.of(key);
    await this.#ensureDirectory(to, key, options);
    if (await this.#client.rename(from, to, options)) return;
    if ((await this.#client.status(to, options)) !== undefined)
      throw new StoreError('exists', `${to} already exists`, { mayBeApplied: false });
    // someone has deleted the directory
    this.#directories.delete(directoryOf(to));
    throw new StoreError('conflict', `${from} could not be renamed to ${to}`, { mayBeApplied: false });
  }

  async #replace(from: string, key: string, options: CallOptions): Promise<void> {
    const to = this.#paths.of(key);
    await this.#ensureDirectory(to, key, options);
    try {
      if (await this.#client.replace(from, to, options)) return;
      // over HttpFS the file is briefly missing
      await this.#client.delete(to, { ...options, recursive: false });
      if (await this.#client.rename(from, to, options)) return;
      throw new StoreError('conflict', `${from} could not be renamed to ${to}`, { mayBeApplied: false });
    } catch (error) {
      this.#directories.delete(directoryOf(to));
      throw isStoreError(error, 'not-found')
        ? new StoreError('conflict', `${from} could not be renamed to ${to}`, { mayBeApplied: false, cause: error })
        : error;
    }
  }

  /**
   * Creates the parent directory of `path` if necessary.
   * @throws gone if the cluster's marker file has disappeared, because a tree recreated without it would be mistaken
   * for another cluster's at the next start
   */
  async #ensureDirectory(path: string, key: string, options: CallOptions): Promise<void> {
    const directory = directoryOf(path);
    if (this.#directories.has(directory)) return;
    const mark = this.#paths.markerOf(key);
    if (this.#marked.has(mark) && (await this.#client.status(mark, options)) === undefined)
      throw new StoreError('gone', `${mark} has disappeared`, { mayBeApplied: false });
    await this.#client.makeDirectory(directory, options);
    if (this.#directories.size >= MAX_DIRECTORIES) this.#directories.clear();
    this.#directories.add(directory);
  }

  async #listClusters(
    prefix: string,
    after: string,
    limit: number,
    options: CallOptions,
  ): ReturnType<FileStore['list']> {
    const { directory, letters } = this.#paths.clusters;
    const above = prefix.slice(0, prefix.length - letters.length);
    const prefixes = (await this.#client.list(directory, options))
      .filter(({ type, pathSuffix }) => type === 'DIRECTORY' && pathSuffix.startsWith(letters))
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

function replicate(path: string): string {
  return `hdfs ec -setPolicy -replicate -path ${path}`;
}

function callOptions(signal: AbortSignal | undefined): CallOptions {
  return signal === undefined ? {} : { signal };
}

/** @returns the number of bytes written */
async function writeAll(
  write: FileWrite,
  body: readonly Uint8Array[] | AsyncIterable<Uint8Array>,
  options: CallOptions,
): Promise<number> {
  let bytes = 0;
  try {
    for await (const chunk of coalesce(body)) {
      await write.write(chunk, options);
      bytes += chunk.length;
    }
    await write.end(options);
    return bytes;
  } catch (error) {
    write.destroy();
    throw error;
  }
}

/** Combines small chunks, because each write has to be awaited. */
async function* coalesce(body: readonly Uint8Array[] | AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const buffer = Buffer.allocUnsafe(WRITE_BUFFER_BYTES);
  let used = 0;
  for await (const chunk of body) {
    if (used + chunk.length > buffer.length) {
      yield buffer.subarray(0, used);
      used = 0;
    }
    if (chunk.length >= buffer.length) {
      yield chunk;
      continue;
    }
    buffer.set(chunk, used);
    used += chunk.length;
  }
  if (used > 0) yield buffer.subarray(0, used);
}

function isAttributesUnsupported(error: unknown): boolean {
  if (!(error instanceof StoreError) || error.trouble !== 'refused') return false;
  return error.code === 'UnsupportedOperationException' || /XAttr operation has been rejected/.test(error.message);
}

/** Marks an error as not applied: it only affects a temporary file, which does not have its final name yet. */
function asNotApplied(error: unknown): unknown {
  if (!(error instanceof StoreError) || !error.mayBeApplied) return error;
  const { trouble, message, code, status } = error;
  return new StoreError(trouble, message, { mayBeApplied: false, code, status, cause: error });
}

function isStoreError(error: unknown, trouble: StoreError['trouble']): boolean {
  return error instanceof StoreError && error.trouble === trouble;
}

function noUpload(key: string, why: string): StoreError {
  return new StoreError('no-upload', `${key}: ${why}`, { mayBeApplied: false });
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}

function sorted<T>(entries: readonly T[], nameOf: (entry: T) => string): T[] {
  return entries.toSorted((a, b) => compare(nameOf(a), nameOf(b)));
}

/** Compares in UTF-8 byte order. */
function compare(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
