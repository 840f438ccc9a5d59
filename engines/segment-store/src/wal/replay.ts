import type { FileRange } from '../durable-file.ts';
import { isBodyIntact } from './body-check.ts';
import {
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  entryBytes,
  GROUP_HEADER_BYTES,
  type GroupHeader,
  groupFileBytes,
  readEntryHeader,
  readGroupHeader,
  SECTOR_BYTES,
} from './frames.ts';
import type { LogFile, LogReads } from './log-reads.ts';
import { LogWindow } from './log-window.ts';

export interface ReplayFile {
  readonly path: string;
  readonly sequence: number;
  /** The generation of every group in this file that has this sequence. */
  readonly generation: number;
}

export interface ReplayVisitor {
  /** Called in log order. `body`, which is at `place` in `file`, is valid only during the call. */
  entry(header: EntryHeader, body: Buffer, file: LogFile, place: number): void;
  /** This entry was committed, and its body is damaged. */
  damaged(header: EntryHeader): void;
  /** Entries were committed in [from, to), but their segments cannot be determined. */
  lost(from: number, to: number): void;
  /** Called after each group, with the sectors of it that were replayed. */
  onGroup?(range: FileRange): void;
  /** The log ends exactly at the end of this file, with no zeros after it. */
  onEndOfFile?(path: string): void;
}

export interface ReplayEnd {
  /** End of the last valid entry. Anything after it is not proven to be committed and is truncated. */
  readonly end: number;
  /** True if a partly written tail was truncated. */
  readonly torn: boolean;
  /** Set if file sequence numbers are skipped and data was committed in the missing files. */
  readonly gap?: { readonly after: number; readonly before: number };
}

/**
 * Replays the log from a position. Each group header records the end of the data committed before it. Damage below any
 * such end is corruption of committed data, and is reported. Damage at or above all of them is a torn write, and the
 * log ends at the last intact entry before it. Data above the `previousEnd` of the next file's first group was never
 * committed, and is skipped.
 */
export async function replay(
  reads: LogReads,
  files: readonly ReplayFile[],
  from: { readonly sequence: number; readonly offset: number; readonly position: number },
  maxGroupBytes: number,
  visitor: ReplayVisitor,
  stopAt: number = Number.POSITIVE_INFINITY,
): Promise<ReplayEnd> {
  let position = from.position;
  let torn = false;
  let gap: ReplayEnd['gap'];
  const window = new LogWindow();
  const first = files[0];
  if (first !== undefined && first.sequence > from.sequence) {
    const begins = (await firstHeader(reads, first))?.previousEnd ?? position;
    if (begins > position) gap = { after: from.sequence - 1, before: first.sequence };
  }
  for (const [at, file] of files.entries()) {
    const offset = file.sequence === from.sequence ? from.offset : 0;
    const source = await reads.file(file.path);
    // the file was granted but never created
    if (source === undefined) continue;
    try {
      await window.use(source);
      const nextFile = files[at + 1];
      const nextHeader = nextFile === undefined ? undefined : await firstHeader(reads, nextFile);
      const bound = Math.min(nextHeader?.previousEnd ?? Number.POSITIVE_INFINITY, stopAt);
      const walk = new FileWalk(window, source, file, bound, maxGroupBytes, visitor);
      position = await walk.run(position, offset);
      torn = walk.torn;
      if (walk.endedEarly && nextFile !== undefined && nextFile.sequence > file.sequence + 1)
        gap ??= { after: file.sequence, before: nextFile.sequence };
    } finally {
      source.release();
    }
  }
  return { end: position, torn, ...(gap === undefined ? {} : { gap }) };
}

/** The header of a file's first group, if it is intact. */
async function firstHeader(reads: LogReads, file: ReplayFile): Promise<GroupHeader | undefined> {
  const source = await reads.file(file.path);
  if (source === undefined) return undefined;
  try {
    const bytes = Buffer.alloc(GROUP_HEADER_BYTES);
    const count = await source.read(bytes, 0, bytes.length, 0);
    const header = readGroupHeader(bytes.subarray(0, count), 0);
    return header?.fileSequence === file.sequence ? header : undefined;
  } finally {
    source.release();
  }
}

/** Replays one file from an offset to its end, the bound or the truncation point. */
class FileWalk {
  readonly #window: LogWindow;
  readonly #source: LogFile;
  readonly #file: ReplayFile;
  /**
   * The position at which replay stops. If finite, everything below it is committed and everything above it is ignored.
   */
  readonly #bound: number;
  readonly #maxGroupBytes: number;
  readonly #visitor: ReplayVisitor;
  torn = false;
  /** The file ended although more data was committed after that point. */
  endedEarly = false;

  constructor(
    window: LogWindow,
    source: LogFile,
    file: ReplayFile,
    bound: number,
    maxGroupBytes: number,
    visitor: ReplayVisitor,
  ) {
    this.#window = window;
    this.#source = source;
    this.#file = file;
    this.#bound = bound;
    this.#maxGroupBytes = maxGroupBytes;
    this.#visitor = visitor;
  }

  async run(from: number, offset: number): Promise<number> {
    let position = from;
    let at = offset;
    while (position < this.#bound) {
      const header = await this.#headerAt(at, position);
      const group = header ?? (await this.#inferDamagedGroup(at, position));
      // a gap before this group is harmless if it was left by a failed write, but data below `previousEnd` was
      // committed and is therefore lost
      if (group.previousEnd > position) this.#visitor.lost(position, group.previousEnd);
      const end = Math.min(group.start + group.bytes, this.#bound);
      const reached = await this.#visitEntries(at, group.start, end, group.next);
      const isFound = header !== undefined || reached > position;
      if (isFound)
        this.#visitor.onGroup?.({ path: this.#file.path, from: at, to: at + groupFileBytes(reached - group.start) });
      if (reached < end) {
        this.torn = isFound;
        if ((header?.next ?? at) >= this.#window.size) this.#visitor.onEndOfFile?.(this.#file.path);
        return reached;
      }
      position = end;
      at = group.next;
    }
    return position;
  }

  /** Infers a corrupt or missing group header from the groups that follow. */
  async #inferDamagedGroup(at: number, position: number): Promise<GroupHeader & { readonly next: number }> {
    const { generation, sequence: fileSequence } = this.#file;
    const proof = await this.#proofAfter(at + SECTOR_BYTES, position);
    if (proof.end > position && proof.at === this.#window.size) this.endedEarly = true;
    const bytes = proof.end > position ? proof.end - position : Number.POSITIVE_INFINITY;
    return { generation, fileSequence, start: position, previousEnd: position, bytes, next: proof.at };
  }

  /** Visits the entries in [start, end). Returns the position at which to truncate the log, or `end`. */
  async #visitEntries(group: number, start: number, end: number, next: number): Promise<number> {
    const window = this.#window;
    let position = start;
    while (position < end) {
      const at = group + GROUP_HEADER_BYTES + (position - start);
      // avoid awaiting in the common case: a promise would cost more than processing the entry
      const head = window.load(at, at + ENTRY_HEADER_BYTES);
      if (head !== undefined) await head;
      const header = readEntryHeader(window.bytes, at - window.base, position, this.#file.generation);
      const size = header === undefined ? 0 : entryBytes(header.bodyBytes);
      if (header !== undefined && position + size <= end) {
        const loading = window.load(at, at + size);
        if (loading !== undefined) await loading;
        if (isBodyIntact(window.bytes, at - window.base, header)) {
          const body = at + ENTRY_HEADER_BYTES;
          const from = body - window.base;
          this.#visitor.entry(header, window.bytes.subarray(from, from + header.bodyBytes), this.#source, body);
          position += size;
          continue;
        }
      }
      const proven = end === Number.POSITIVE_INFINITY ? position : (await this.#proofAfter(next, position)).end;
      if (proven <= position) return position;
      if (header === undefined || position + size > end) {
        this.#visitor.lost(position, end);
        return end;
      }
      this.#visitor.damaged(header);
      position += size;
    }
    return end;
  }

  async #headerAt(at: number, position: number): Promise<(GroupHeader & { readonly next: number }) | undefined> {
    const header = await this.#groupAt(at);
    if (header === undefined || !this.#isOurs(header) || header.start < position) return undefined;
    return { ...header, next: at + groupFileBytes(header.bytes) };
  }

  /**
   * Finds a group at or after `from` that proves how far the log was committed. Returns that end and the group's
   * offset.
   */
  async #proofAfter(from: number, position: number): Promise<{ readonly end: number; readonly at: number }> {
    const to = from + groupFileBytes(this.#maxGroupBytes);
    for (let at = from; at <= to && at < this.#window.size; at += SECTOR_BYTES) {
      const header = await this.#groupAt(at);
      if (header !== undefined && this.#isOurs(header) && header.previousEnd > position)
        return { end: header.previousEnd, at };
    }
    const end = this.#bound === Number.POSITIVE_INFINITY ? position : this.#bound;
    return { end: Math.max(end, position), at: this.#window.size };
  }

  async #groupAt(at: number): Promise<GroupHeader | undefined> {
    await this.#window.load(at, at + GROUP_HEADER_BYTES);
    return readGroupHeader(this.#window.bytes, at - this.#window.base);
  }

  #isOurs(header: GroupHeader): boolean {
    return header.fileSequence === this.#file.sequence && header.generation === this.#file.generation;
  }
}
