/**
 * A pack is a file with the chunks or pages of many shards, followed by their SHA-256 in hex. Its name is never used
 * again, so a node that has lost the schedule cannot delete a file that its successor writes.
 */
import type { Clock, Random } from '../../runtime/world.ts';
import { type SnapshotFolder, sha256Of } from '../folder.ts';
import { type BlobRef, MAX_BLOB_BYTES } from '../format.ts';

const PACK_BYTES = 2 * 1024 * 1024;
/** A blob of this size gets a file of its own, which is never merged. */
export const LARGE_BYTES: number = 1024 * 1024;
const LARGE_LEVEL = 9;
const CHECKSUM_BYTES = 64;
const ORPHAN_AFTER_MS = 3_600_000;

export interface PackWriterOptions {
  readonly clock: Clock;
  readonly random: Random;
  store(name: string, bytes: Uint8Array, contentBytes: number): Promise<void>;
}

/** Rejects if the store cannot be read at all. Otherwise a failed read counts against its file. */
export type CheckStore = () => Promise<undefined>;

interface Pack {
  readonly name: string;
  readonly blobs: Uint8Array[];
  bytes: number;
}

export class PackWriter {
  /** Of the next pack. A higher level is merged less often. */
  level = 0;
  readonly #options: PackWriterOptions;
  /** Their blobs may be referenced already, so they are kept until the store takes them. */
  readonly #unsent = new Set<Pack>();
  #open: Pack | undefined;

  constructor(options: PackWriterOptions) {
    this.#options = options;
  }

  /** The blob is stored once {@link flush} has resolved. */
  async put(blob: Uint8Array): Promise<BlobRef> {
    const ref = { sha256: await sha256Of(blob), bytes: blob.length };
    if (blob.length >= LARGE_BYTES) {
      const name = this.#name(LARGE_LEVEL);
      await this.#options.store(name, Buffer.concat([blob, Buffer.from(ref.sha256)]), blob.length);
      return { ...ref, pack: name };
    }
    this.#open ??= { name: this.#name(this.level), blobs: [], bytes: 0 };
    const pack = this.#open;
    const at = pack.bytes;
    this.#unsent.add(pack);
    pack.blobs.push(blob);
    pack.bytes += blob.length;
    if (pack.bytes >= PACK_BYTES) await this.#send(pack);
    return { ...ref, pack: pack.name, at };
  }

  async flush(): Promise<void> {
    for (const pack of this.#unsent) await this.#send(pack);
  }

  async #send(pack: Pack): Promise<void> {
    if (this.#open === pack) this.#open = undefined;
    const bytes = Buffer.concat(pack.blobs, pack.bytes + CHECKSUM_BYTES);
    bytes.write(await sha256Of(bytes.subarray(0, pack.bytes)), pack.bytes);
    await this.#options.store(pack.name, bytes, pack.bytes);
    this.#unsent.delete(pack);
  }

  #name(level: number): string {
    return `${Math.floor(this.#options.clock.wall())}-${level}-${this.#options.random.uuid()}`;
  }
}

export function levelOf(pack: string): number {
  return Number(pack.charAt(pack.indexOf('-') + 1));
}

/** For a file that no snapshot up to `takenAt` needs: whether it is too old for one in progress. Drafts count too. */
export function isOrphan(file: string, takenAt: number): boolean {
  return timeOfPack(file) < takenAt - ORPHAN_AFTER_MS;
}

/** NaN for other files. */
export function timeOfPack(file: string): number {
  return Number(/^\.?(\d+)-\d-/.exec(file)?.[1]);
}

export async function isIntact(folder: SnapshotFolder, pack: string): Promise<boolean> {
  const bytes = await folder.store.get(folder.path('packs', pack), MAX_BLOB_BYTES);
  if (bytes === undefined) return false;
  return (
    (await sha256Of(bytes.subarray(0, -CHECKSUM_BYTES))) === Buffer.from(bytes.subarray(-CHECKSUM_BYTES)).toString()
  );
}

export function isShared(pack: string): boolean {
  return levelOf(pack) < LARGE_LEVEL;
}
