import { crc32 } from 'node:zlib';
import { type EngineContext, type FileHandle, isDiskFull, StorageError } from '@robustmq/core';

/** The operation in a frame, as plain data. Its payload follows it. */
export interface Step {
  readonly does: string;
  readonly [detail: string]: string | number | readonly number[];
}

export interface Frame {
  readonly step: Step;
  readonly payload: Uint8Array;
  /** The payload's position in the file. */
  readonly position: number;
}

export interface FoundFrame extends Frame {
  readonly proven: number;
  readonly end: number;
  /** The computed CRC. `stored` is the one in the frame. */
  readonly crc: number;
  readonly stored: number;
}

interface PendingWrite {
  readonly step: Step;
  readonly payload: readonly Uint8Array[];
  done(position: number): void;
  failed(error: StorageError): void;
}

/** Idle time after which an empty `mark` frame is written, as evidence that the last group of writes was synced. */
const IDLE_MARK_DELAY_MS = 20;
const MAX_STEPS_PER_GROUP = 16;

/**
 * An append-only file of frames with group commit: one write and one sync for everything that arrived during the
 * previous group. Each frame records how far the file was synced before its group, which distinguishes damage below
 * that point from a crash's torn tail.
 *
 *      0  magic, uint32
 *      4  proven, uint64 as float64: the file was synced up to here before this group
 *     12  position, float64
 *     20  step length and payload length, uint32 each
 *     28  crc32 of everything else, uint32
 *     32  step (JSON), then payload
 *
 * Each operation is a separate method, so that a mutant can break exactly one of them.
 */
export class OneFileLog {
  protected readonly file: FileHandle;
  protected end = 0;
  /** Set after a failed write or sync: the file must be truncated to `end` before the next write. */
  protected needsTruncation = false;
  readonly #ctx: EngineContext;
  readonly #queue: PendingWrite[] = [];
  #writing: Promise<void> | undefined;
  #idle: { cancel(): void } | undefined;
  #closed = false;

  constructor(file: FileHandle, ctx: EngineContext) {
    this.file = file;
    this.#ctx = ctx;
  }

  /** Replays the file and truncates a torn tail. @throws CORRUPT */
  async start(replay: (frame: Frame) => void): Promise<void> {
    const bytes = Buffer.alloc(await this.file.size());
    await this.file.read(bytes, 0, bytes.length, 0);
    for (let found = this.frameAt(bytes, 0); found !== undefined; found = this.frameAt(bytes, this.end)) {
      this.end = found.end;
      replay(found);
    }
    if (this.end === bytes.length) return;
    if (this.wasDamagedPartSynced(bytes))
      throw new StorageError(
        'CORRUPT',
        `Damaged at byte ${this.end}, and a later frame proves that these bytes had been synced`,
      );
    await this.truncateToEnd();
  }

  /** Resolves with the payload's file position once it is durable. Steps take effect in call order. */
  write(step: Step, ...payload: readonly Uint8Array[]): Promise<number> {
    if (this.#closed) return Promise.reject(new StorageError('CLOSED', 'The engine is closed'));
    return new Promise((done, failed) => {
      this.#queue.push({ step, payload, done, failed });
      this.#writing ??= this.#writeAll();
    });
  }

  read(into: Uint8Array, position: number): Promise<number> {
    return this.file.read(into, 0, into.length, position);
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    if (this.end > 0) await this.write({ does: 'mark' }).catch(() => {});
    this.#closed = true;
    this.#idle?.cancel();
    await this.#writing;
    await this.beforeClose();
    await this.file.close();
  }

  /** Prevents further writes after a failed start. */
  stop(): void {
    this.#closed = true;
    this.#idle?.cancel();
  }

  protected async beforeClose(): Promise<void> {}

  protected put(bytes: Buffer, at: number): Promise<void> {
    return this.file.write(bytes, at);
  }

  protected sync(): Promise<void> {
    return this.file.datasync();
  }

  syncExistingData(): Promise<void> {
    return this.file.datasync();
  }

  /** Whether a frame after the damage proves that the damaged bytes had been synced. */
  protected wasDamagedPartSynced(bytes: Buffer): boolean {
    for (let at = bytes.indexOf(MAGIC, this.end + 1); at !== -1; at = bytes.indexOf(MAGIC, at + 1))
      if ((this.frameAt(bytes, at)?.proven ?? 0) > this.end) return true;
    return false;
  }

  protected frameAt(bytes: Buffer, at: number): FoundFrame | undefined {
    const found = frameAt(bytes, at);
    return found?.crc === found?.stored ? found : undefined;
  }

  protected async truncateToEnd(): Promise<void> {
    await this.file.truncate(this.end);
    await this.file.datasync();
    this.needsTruncation = false;
  }

  async #writeAll(): Promise<void> {
    await null; // group all writes made in this tick
    while (this.#queue.length > 0) {
      const group = this.#queue.splice(0, MAX_STEPS_PER_GROUP);
      try {
        await this.#writeGroup(group);
      } catch (error) {
        const failure = await this.#failure(error);
        for (const { failed } of [...group, ...this.#queue.splice(0)]) failed(failure);
      }
    }
    this.#writing = undefined;
  }

  async #writeGroup(group: readonly PendingWrite[]): Promise<void> {
    this.#idle?.cancel();
    if (this.needsTruncation) await this.truncateToEnd();
    let at = this.end;
    const parts: Uint8Array[] = [];
    const positions = group.map(({ step, payload }) => {
      const head = frameHead(step, payload, at, this.end);
      parts.push(head, ...payload);
      const position = at + head.length;
      at = payload.reduce((sum, { length }) => sum + length, position);
      return position;
    });
    this.needsTruncation = true;
    await this.put(Buffer.concat(parts), this.end);
    await this.sync();
    this.needsTruncation = false;
    this.end = at;
    for (const [i, { done }] of group.entries()) done(positions[i] ?? 0);
    if (group.some(({ step }) => step.does !== 'mark'))
      this.#idle = this.#ctx.clock.timer(IDLE_MARK_DELAY_MS, () => void this.write({ does: 'mark' }).catch(() => {}));
  }

  /**
   * Converts a write error to a StorageError. After a full disk, the write is certainly not applied once the partial
   * data is truncated. Any other error has an unknown outcome.
   */
  async #failure(error: unknown): Promise<StorageError> {
    const full =
      isDiskFull(error) &&
      (await this.truncateToEnd().then(
        () => true,
        () => false,
      ));
    return full
      ? new StorageError('DISK_FULL', 'The disk is full', { cause: error })
      : new StorageError('IO_ERROR', 'The file was not written', { cause: error });
  }
}

const MAGIC = Buffer.from('1FIL');
const HEAD_BYTES = 32;

function frameHead(step: Step, payload: readonly Uint8Array[], position: number, proven: number): Buffer {
  const json = Buffer.from(JSON.stringify(step));
  const head = Buffer.concat([Buffer.alloc(HEAD_BYTES), json]);
  MAGIC.copy(head);
  head.writeDoubleBE(proven, 4);
  head.writeDoubleBE(position, 12);
  head.writeUInt32BE(json.length, 20);
  head.writeUInt32BE(
    payload.reduce((sum, { length }) => sum + length, 0),
    24,
  );
  const crc = payload.reduce((sum, bytes) => crc32(bytes, sum), crc32(json, crc32(head.subarray(0, 28))));
  head.writeUInt32BE(crc, 28);
  return head;
}

function frameAt(bytes: Buffer, at: number): FoundFrame | undefined {
  if (at + HEAD_BYTES > bytes.length || !bytes.subarray(at, at + 4).equals(MAGIC)) return undefined;
  const position = at + HEAD_BYTES + bytes.readUInt32BE(at + 20);
  const end = position + bytes.readUInt32BE(at + 24);
  if (end > bytes.length || bytes.readDoubleBE(at + 12) !== at) return undefined;
  const crc = crc32(bytes.subarray(at + HEAD_BYTES, end), crc32(bytes.subarray(at, at + 28)));
  return {
    get step() {
      // the CRC shows that the JSON is intact
      return JSON.parse(bytes.toString('utf8', at + HEAD_BYTES, position)) as Step;
    },
    payload: bytes.subarray(position, end),
    position,
    end,
    proven: bytes.readDoubleBE(at + 4),
    crc,
    stored: bytes.readUInt32BE(at + 28),
  };
}
