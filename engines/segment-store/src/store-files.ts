import type { FileHandle, FileSystem } from '@robustmq/core';
import { descriptorsOf } from '@robustmq/core/internal/runtime';

/** The files of the write-ahead log, its thread, the directory's lock and the segments that are being copied in. */
const FIXED_DESCRIPTORS = 24;
/** Maximum number of files that are open for one operation, such as reading a footer. */
const MAX_BRIEF = 256;

/** Keeps one store within its share of the process's limit on open files. An operation waits for a descriptor. */
export class StoreFiles {
  /** For the file cache. */
  readonly cached: FileSystem;
  /** For files that are open for one operation, which must not wait for another file meanwhile. */
  readonly brief: FileSystem;
  /** For the few files that stay open while other files are read, such as the target of a copy. */
  readonly unlimited: FileSystem;
  /** Called when {@link maxIdle} may have changed. */
  onResized: () => void = () => {};
  readonly release: () => void;
  readonly #maxOpenFiles: number;
  readonly #share: { readonly size: number };

  constructor(fs: FileSystem, maxOpenFiles: number) {
    const budget = descriptorsOf(fs);
    const share = budget?.share(maxOpenFiles + 2 * MAX_BRIEF, () => this.onResized());
    const releaseFixed = budget?.reserve(FIXED_DESCRIPTORS);
    this.#maxOpenFiles = maxOpenFiles;
    this.#share = share ?? { size: Number.POSITIVE_INFINITY };
    this.unlimited = fs;
    this.cached = share === undefined ? fs : limited(fs, () => share.size - this.#maxBrief);
    this.brief = share === undefined ? fs : limited(fs, () => this.#maxBrief);
    this.release = () => {
      share?.release();
      releaseFixed?.();
    };
  }

  /** The number of files that the cache may keep. The rest of its part is for those that it is opening or closing. */
  get maxIdle(): number {
    return Math.min(this.#maxOpenFiles, this.#share.size - 2 * this.#maxBrief);
  }

  get #maxBrief(): number {
    return Math.min(MAX_BRIEF, Math.floor(this.#share.size / 4));
  }
}

/** `fs` with at most `max()` open files. */
function limited(fs: FileSystem, max: () => number): FileSystem {
  const waiting = new Set<() => void>();
  let open = 0;
  const take = (): Promise<void> | undefined => {
    if (waiting.size > 0 || open >= max()) return new Promise((resolve) => waiting.add(resolve));
    open++;
    return undefined;
  };
  const giveBack = (): void => {
    open--;
    for (const resume of waiting) {
      if (open >= max()) return;
      waiting.delete(resume);
      open++;
      resume();
    }
  };
  return {
    ...fs,
    async open(path, flags) {
      await take();
      try {
        return onClose(await fs.open(path, flags), giveBack);
      } catch (error) {
        giveBack();
        throw error;
      }
    },
    async syncDirectory(path) {
      await take();
      await fs.syncDirectory(path).finally(giveBack);
    },
  };
}

function onClose(file: FileHandle, closed: () => void): FileHandle {
  const close = file.close.bind(file);
  file.close = () => close().finally(closed);
  return file;
}
