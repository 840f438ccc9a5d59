import type { EncodedFile } from '../data-file.ts';
import type { TableColumns } from '../schema.ts';
import { type Cell, FileWriter } from './file-writer.ts';
import type { SizeLimits } from './jobs.ts';
import { type Layout, layoutOf } from './layout.ts';
import { appendFile } from './merge.ts';

const MAX_FILES = 128;
/** In all files together, so a wide table gets fewer files. */
const MAX_OPEN_COLUMNS = 8192;
/** Sorting pays off above this many days, if the day also changes within this many rows on average. */
const SCATTERED = { days: 32, rows: 256 };

/** The files of one request, which share its memory. */
export class DayFiles {
  readonly #limits: SizeLimits;
  readonly #writers = new Map<number, FileWriter>();
  #columns: TableColumns;
  #layout: Layout;
  #bufferedBytes = 0;
  #writtenBytes = 0;
  #rows = 0;
  #dayChanges = 0;
  #lastDay: number | undefined;

  constructor(columns: TableColumns, limits: SizeLimits) {
    this.#limits = limits;
    this.#columns = columns;
    this.#layout = layoutOf(columns.schema.fields);
  }

  get columns(): TableColumns {
    return this.#columns;
  }

  get isEmpty(): boolean {
    return this.#writers.size === 0;
  }

  hasRoomFor(day: number): boolean {
    if (this.#writtenBytes >= this.#limits.outputBytes) return false;
    const { size } = this.#writers;
    return this.#writers.has(day) || (size < MAX_FILES && size * this.#layout.leaves.length < MAX_OPEN_COLUMNS);
  }

  isScatteredWith(day: number): boolean {
    if (this.#rows >= this.#dayChanges * SCATTERED.rows || this.#writers.has(day)) return false;
    return this.#writers.size >= Math.min(SCATTERED.days, MAX_OPEN_COLUMNS / this.#layout.leaves.length);
  }

  add(day: number, row: readonly Cell[]): void {
    this.#rows++;
    if (day !== this.#lastDay) this.#dayChanges++;
    this.#lastDay = day;
    const writer = this.#writers.get(day) ?? this.#open(day);
    const before = writer.bufferedBytes;
    writer.addRow(row);
    this.#bufferedBytes += writer.bufferedBytes - before;
    if (this.#bufferedBytes < this.#limits.groupBytes) return;
    for (const one of this.#writers.values()) one.endGroup();
    this.#measure();
  }

  /** Converts the rows so far to evolved columns. Returns false, and changes nothing, if there is no room for them. */
  evolve(columns: TableColumns): boolean {
    const layout = layoutOf(columns.schema.fields);
    if (this.#writers.size * layout.leaves.length > MAX_OPEN_COLUMNS) return false;
    this.#columns = columns;
    this.#layout = layout;
    for (const [day, old] of this.#writers)
      appendFile(this.#open(day), old.finish().content, this.#limits.groupBytes / this.#writers.size);
    this.#measure();
    return true;
  }

  finish(): EncodedFile[] {
    return [...this.#writers.values()].map((writer) => writer.finish());
  }

  #open(day: number): FileWriter {
    const writer = new FileWriter(this.#layout);
    this.#writers.set(day, writer);
    return writer;
  }

  #measure(): void {
    const writers = [...this.#writers.values()];
    this.#bufferedBytes = writers.reduce((sum, writer) => sum + writer.bufferedBytes, 0);
    this.#writtenBytes = writers.reduce((sum, writer) => sum + writer.writtenBytes, 0);
  }
}
