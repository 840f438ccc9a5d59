import type { Clock, FileSystem, Timer } from '@robustmq/core';

export interface DiskSpaceOptions {
  readonly fs: FileSystem;
  readonly dir: string;
  readonly clock: Clock;
  readonly reserveBytes: number;
  /** Bytes accepted but not yet written to their files. The file system still counts that space as free. */
  owedBytes?(): number;
  onFull(detail: string): void;
  /** Called when space is available again after the disk was full. */
  onRoom(): void;
  /** Called after each poll that leaves the disk full, with the free bytes that the file system reports. */
  onStillFull?(freeBytes: number): void;
}

const MiB = 1024 * 1024;
const POLL_INTERVAL_MS = 1000;
/** Below this much free space the disk is polled more often, because written bytes may have been counted twice. */
const LOW_SPACE_BYTES = 2 ** 31;
const LOW_SPACE_POLL_INTERVAL_MS = 20;
const RETRY_MS = 500;
/** Free space needed to leave the full state, so that a nearly full disk does not flap. */
const RESUME_BYTES = MiB;

/** Checks that the disk has space for an append before it is accepted. Polls the disk only while there are writes. */
export class DiskSpace {
  readonly #options: DiskSpaceOptions;
  /**
   * Bytes that can be accepted before the disk must be polled again. If free space is below the reserve, this is the
   * shortfall as a negative number.
   */
  #availableBytes = 0;
  #checkedAt = 0;
  #checking: Promise<void> | undefined;
  #timer: Timer | undefined;
  #full = false;
  /** Includes the append that was refused. Otherwise the disk would look healthy while every retry fails. */
  #resumeBytes = RESUME_BYTES;
  #closed = false;

  constructor(options: DiskSpaceOptions) {
    this.#options = options;
  }

  get full(): boolean {
    return this.#full;
  }

  /**
   * Reserves twice the size of an append, because it is written to both the WAL and the segment file. Even with
   * `mayUseReserve`, an append may use only the first half of the reserve.
   */
  admit(bytes: number, mayUseReserve = false): boolean {
    if (this.#full && !mayUseReserve) return false;
    const needed = 2 * bytes + 8192;
    if (needed > (mayUseReserve ? this.#availableBytes + this.#options.reserveBytes / 2 : this.#availableBytes)) {
      this.#becomeFull('no space is left outside the reserve', needed);
      void this.check();
      return false;
    }
    this.#availableBytes -= needed;
    return true;
  }

  /** Call periodically while writing. */
  tick(): void {
    const wait = this.#availableBytes < LOW_SPACE_BYTES ? LOW_SPACE_POLL_INTERVAL_MS : POLL_INTERVAL_MS;
    if (this.#checking !== undefined || this.#options.clock.monotonic() - this.#checkedAt < wait) return;
    void this.check();
  }

  /** Reports that a write ran out of space, regardless of the tracked figures. */
  reportFull(detail: string): void {
    this.#availableBytes = -this.#options.reserveBytes;
    this.#becomeFull(detail);
  }

  check(): Promise<void> {
    this.#checking ??= this.#check().finally(() => {
      this.#checking = undefined;
    });
    return this.#checking;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #check(): Promise<void> {
    const { fs, dir, reserveBytes, clock, owedBytes: unwrittenBytes } = this.#options;
    let reported: number;
    try {
      reported = await fs.freeBytes(dir);
    } catch {
      // the file system cannot report free space: rely on write errors
      reported = Number.MAX_SAFE_INTEGER;
    }
    const free = Math.max(0, reported - (unwrittenBytes?.() ?? 0));
    this.#checkedAt = clock.monotonic();
    this.#availableBytes = free - reserveBytes;
    if (!this.#full && this.#availableBytes <= 0) this.#becomeFull(`${free} bytes are free`);
    if (!this.#full) return;
    if (this.#availableBytes < this.#resumeBytes) return this.#options.onStillFull?.(reported);
    this.#full = false;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#options.onRoom();
  }

  #becomeFull(reason: string, neededBytes = 0): void {
    if (this.#closed) return;
    if (!this.#full) {
      this.#full = true;
      this.#resumeBytes = Math.max(RESUME_BYTES, neededBytes);
      this.#options.onFull(`${reason}. ${this.#advice()}`);
    }
    this.#timer ??= this.#options.clock.timer(RETRY_MS, () => this.#retry());
  }

  #advice(): string {
    const { reserveBytes } = this.#options;
    const wanted = this.#resumeBytes;
    const mib = (bytes: number): string => `${Math.ceil(bytes / MiB)} MiB`;
    return `Free at least ${mib(Math.max(MiB, wanted - this.#availableBytes))}: appends resume without a restart once ${mib(reserveBytes + wanted)} are free, of which reserveBytes is ${mib(reserveBytes)}`;
  }

  #retry(): void {
    this.#timer = undefined;
    void this.check().then(() => {
      if (this.#full && !this.#closed) this.#timer ??= this.#options.clock.timer(RETRY_MS, () => this.#retry());
    });
  }
}
