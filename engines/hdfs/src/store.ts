/**
 * HDFS as a store of objects and appendable files. A file gets its final name only when it is complete: it is written
 * to this session's work folder, closed, and renamed. The NameNode renames atomically, even under concurrent requests.
 * Files that a failure leaves in the folder are deleted at this process's next cleanup, or with the whole folder after
 * its session has ended.
 */

import type { Logger } from '@robustmq/core';
import {
  type CallOptions,
  type ListOptions,
  type ObjectInfo,
  type PutOptions,
  StoreError,
} from '@robustmq/engine-objects';
import type { AppendOptions, FileStore } from '@robustmq/engine-objects/internal';
import { Listing } from './listing.ts';
import { Paths } from './paths.ts';
import type { WebHdfs } from './webhdfs/client.ts';
import type { FileWrite } from './webhdfs/file-write.ts';
import { isStoreError, WorkFolder } from './work-folder.ts';
import { writeAll } from './write-all.ts';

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
  readonly #work: WorkFolder;
  readonly #listing: Listing;
  readonly #uploads = new Map<string, Upload>();
  /** Files for which a request to close them is in flight. */
  readonly #closing = new Set<string>();
  /** Whether the directory is erasure coded. If so, only a file created as replicated accepts appends. */
  #isErasureCoded = false;
  #warnedNoAppends = false;

  constructor(options: HdfsStoreOptions) {
    this.#options = options;
    this.#client = options.client;
    this.#paths = new Paths(options.path, options.prefix);
    this.#work = new WorkFolder(options, this.#paths);
    this.#listing = new Listing(options.client, this.#paths, options.prefix);
    this.where = `${options.client.where}${options.path}`;
  }

  workIn(folder: string): void {
    this.#work.workIn(folder);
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
    const temporary = this.#work.temporary(uid);
    await this.#work.abandonOnError(temporary, async () => {
      await this.#work.create(temporary, key, body, options);
      await this.#work.setUid(temporary, uid, options);
      if (ifAbsent === true) await this.#work.publish(temporary, key, options);
      else await this.#work.replace(temporary, key, options);
    });
    this.#work.noteMarker(key);
  }

  async append(
    key: string,
    at: number,
    body: readonly Uint8Array[],
    { signal, takesNoMore }: AppendOptions = {},
  ): Promise<void> {
    const options = callOptions(signal);
    const path = this.#paths.of(key);
    if (at > 0) {
      const bytes = await writeAll(await this.#client.append(path, options), body, options);
      await this.#work.checkLength(path, at + bytes, options);
      return;
    }
    const temporary = this.#work.temporary('file');
    await this.#work.abandonOnError(temporary, async () => {
      const asReplicated = this.#isErasureCoded;
      const created = await this.#work.create(temporary, key, body, { ...options, replicated: asReplicated });
      if (created.ecBit === true) {
        this.#onErasureCoded(asReplicated);
        takesNoMore?.();
      }
      try {
        await this.#work.publish(temporary, key, options);
      } catch (error) {
        // No other writer creates this name, so if it exists, another NameNode has already renamed our file and its
        // response was lost.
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
    this.#work.noteMarker(key);
    const size = found.length;
    const wanted = Math.min(bytes, size);
    if (wanted === 0) return { bytes: new Uint8Array(0), size };
    return { bytes: await this.#read(path, size - wanted, wanted, options), size };
  }

  async head(key: string, options: CallOptions = {}): Promise<ObjectInfo | undefined> {
    const path = this.#paths.of(key);
    const found = await this.#client.status(path, options);
    if (found?.type !== 'FILE') return undefined;
    return { bytes: found.length, uid: this.#work.hasAttributes ? await this.#work.uidOf(path, options) : undefined };
  }

  list(options: ListOptions): ReturnType<FileStore['list']> {
    return this.#listing.list(options);
  }

  async delete(key: string, options: CallOptions = {}): Promise<void> {
    await this.#client.delete(this.#paths.of(key), { ...options, recursive: false });
  }

  get left(): number {
    return this.#work.left;
  }

  tidyUp(options: CallOptions = {}): Promise<void> {
    return this.#work.tidyUp(options);
  }

  async deleteFolder(folder: string, options: CallOptions = {}): Promise<void> {
    await this.#client.delete(this.#paths.of(folder).replace(/\/$/, ''), { ...options, recursive: true });
  }

  async beginUpload(key: string, { uid, signal }: PutOptions): Promise<string> {
    const path = this.#work.temporary(uid);
    const options = callOptions(signal);
    return await this.#work.abandonOnError(path, async () => {
      await this.#work.ensureDirectory(path, key, options);
      const write = await this.#client.create(path, this.#options.replication, options).catch((error: unknown) => {
        throw this.#work.mapMissingDirectory(path, error);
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
    const found = this.#requireUpload(key, upload);
    if (part !== found.parts + 1) throw noUploadError(key, `part ${part} cannot follow part ${found.parts}`);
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
    const found = this.#requireUpload(key, upload);
    if (parts.length !== found.parts)
      throw noUploadError(key, `the upload has ${found.parts} parts, not ${parts.length}`);
    if (!found.isWritten) {
      try {
        await found.last;
        await found.write.end(options);
        await this.#work.checkLength(upload, found.bytes, options);
        found.isWritten = true;
      } catch (error) {
        this.#uploads.delete(upload);
        throw this.#work.mapMissingDirectory(upload, error);
      }
    }
    if (!found.isMarked) {
      await this.#work.setUid(upload, found.uid, options);
      found.isMarked = true;
    }
    try {
      await this.#work.publish(upload, key, options);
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
   * @param requestedReplicated whether a replicated file was requested
   */
  #onErasureCoded(requestedReplicated: boolean): void {
    const { logger, path } = this.#options;
    if (!this.#isErasureCoded) {
      this.#isErasureCoded = true;
      logger?.warn({ path }, this.#erasureCodingWarning());
    } else if (requestedReplicated && !this.#warnedNoAppends) {
      this.#warnedNoAppends = true;
      logger?.warn(
        { path },
        `This gateway cannot create replicated files because ${path} is erasure coded, so each flush creates its own file: configure the NameNodes instead of the gateway, or run ${replicateCommand(path)}`,
      );
    }
  }

  #erasureCodingWarning(): string {
    const { path } = this.#options;
    return `${path} is erasure coded, and such files do not support appends, so files that need appends are created as replicated. To replicate all files, run ${replicateCommand(path)}`;
  }

  #requireUpload(key: string, upload: string): Upload {
    const found = this.#uploads.get(upload);
    if (found === undefined) throw noUploadError(key, 'the connection of the upload has closed');
    return found;
  }
}

function replicateCommand(path: string): string {
  return `hdfs ec -setPolicy -replicate -path ${path}`;
}

function callOptions(signal: AbortSignal | undefined): CallOptions {
  return signal === undefined ? {} : { signal };
}

function noUploadError(key: string, why: string): StoreError {
  return new StoreError('no-upload', `${key}: ${why}`, { mayBeApplied: false });
}
