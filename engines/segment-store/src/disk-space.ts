import type { Clock, FileSystem, Timer } from '@robustmq/core';

export interface DiskSpaceOptions {
  readonly fs: FileSystem;
  readonly dir: string;
  readonly clock: Clock;
  readonly reserveBytes: number;
  /** Bytes that were taken and are not in their files yet: the file system counts their room as free. */
  owedBytes?(): number;
  onFull(detail: string): void;
  /** There is room again after there was none. */
  onRoom(): void;
}

const MiB = 1024 * 1024;
const CHECK_MS = 1000;
/** With less than this the disk is asked more often: what was written may have been counted twice. */
const LOW_BYTES = 2 ** 31;
const LOW_CHECK_MS = 20;
const RETRY_MS = 500;
/** So that one that is just full does not come and go. */
const HEAL_BYTES = MiB;

/** Knows whether the disk has room for what an append needs, before the append is taken. Looks only while somebody writes. */
export class DiskSpace {
  readonly #options: DiskSpaceOptions;
  /** What may be taken before the disk must be asked again; below 0 by what is missing of the reserve. */
  #room = 0;
  #checkedAt = 0;
  #checking: Promise<void> | undefined;
  #timer: Timer | undefined;
  #full = false;
  #closed = false;

  constructor(options: DiskSpaceOptions) {
    this.#options = options;
  }

  get full(): boolean {
    return this.#full;
  }

  /** Takes room for an append: once for the log, once for the segment's file. The reserve's second half is for nobody's appends. */
  admit(bytes: number, mayUseReserve = false): boolean {
    if (this.#full && !mayUseReserve) return false;
    const needed = 2 * bytes + 8192;
    if (needed > (mayUseReserve ? this.#room + this.#options.reserveBytes / 2 : this.#room)) {
      this.#becomeFull('no space is left outside the reserve', needed);
      void this.check();
      return false;
    }
    this.#room -= needed;
    return true;
  }

  /** To be called now and then while there is writing. */
  tick(): void {
    const wait = this.#room < LOW_BYTES ? LOW_CHECK_MS : CHECK_MS;
    if (this.#checking !== undefined || this.#options.clock.monotonic() - this.#checkedAt < wait) return;
    void this.check();
  }

  /** A write found no room, whatever the figures say. */
  reportFull(detail: string): void {
    this.#room = -this.#options.reserveBytes;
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
    const { fs, dir, reserveBytes, clock, owedBytes } = this.#options;
    let free: number;
    try {
      free = Math.max(0, (await fs.freeBytes(dir)) - (owedBytes?.() ?? 0));
    } catch {
      // a file system that cannot say: its errors will
      free = Number.MAX_SAFE_INTEGER;
    }
    this.#checkedAt = clock.monotonic();
    this.#room = free - reserveBytes;
    if (!this.#full && this.#room <= 0) this.#becomeFull(`${free} bytes are free`);
    if (!this.#full || this.#room < HEAL_BYTES) return;
    this.#full = false;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#options.onRoom();
  }

  #becomeFull(reason: string, neededBytes = 0): void {
    if (this.#closed) return;
    if (!this.#full) {
      this.#full = true;
      this.#options.onFull(`${reason}. ${this.#advice(neededBytes)}`);
    }
    this.#timer ??= this.#options.clock.timer(RETRY_MS, () => this.#retry());
  }

  #advice(neededBytes: number): string {
    const { reserveBytes } = this.#options;
    const wanted = Math.max(HEAL_BYTES, neededBytes);
    const mib = (bytes: number): string => `${Math.ceil(bytes / MiB)} MiB`;
    return `Free at least ${mib(Math.max(MiB, wanted - this.#room))}: appends resume without a restart once ${mib(reserveBytes + wanted)} are free, of which reserveBytes is ${mib(reserveBytes)}`;
  }

  #retry(): void {
    this.#timer = undefined;
    void this.check().then(() => {
      if (this.#full && !this.#closed) this.#timer ??= this.#options.clock.timer(RETRY_MS, () => this.#retry());
    });
  }
}
