import type { Clock } from '@robustmq/core';
import { systemClock } from '@robustmq/core/internal/cli';
import type { Io } from './command.ts';

/** Operations that finish sooner than this print no progress. */
const INITIAL_DELAY_MS = 1000;
const TERMINAL_INTERVAL_MS = 200;
const LOG_INTERVAL_MS = 10_000;
const CLEAR_LINE = '\r\x1b[K';
const BAR_COLUMNS = 20;
const DEFAULT_COLUMNS = 80;

/** `fraction` is the completed part of the work, from 0 to 1. A terminal shows it as a bar. */
export type ShowProgress = (text: string, fraction?: number) => void;

/**
 * Lets a long-running command report progress on standard error: one line rewritten in place on a terminal, otherwise
 * an occasional line.
 */
export async function withProgress<T>(
  io: Pick<Io, 'error' | 'isTerminal' | 'columns'>,
  run: (showProgress: ShowProgress) => Promise<T>,
  clock: Pick<Clock, 'monotonic'> = systemClock,
): Promise<T> {
  let nextAt = clock.monotonic() + INITIAL_DELAY_MS;
  try {
    return await run((text, fraction) => {
      if (clock.monotonic() < nextAt) return;
      nextAt = clock.monotonic() + (io.isTerminal ? TERMINAL_INTERVAL_MS : LOG_INTERVAL_MS);
      // a line that wraps cannot be rewritten in place
      const line = (bar(fraction) + text).slice(0, (io.columns || DEFAULT_COLUMNS) - 1);
      io.error(io.isTerminal ? CLEAR_LINE + line : `${text}\n`);
    });
  } finally {
    if (io.isTerminal) io.error(CLEAR_LINE);
  }
}

/** Formats a size, rounded for display. */
export function roughSize(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${Number((bytes / 1024 ** power).toFixed(1))}${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

function bar(fraction: number | undefined): string {
  if (fraction === undefined || !Number.isFinite(fraction)) return '';
  const done = Math.min(1, Math.max(0, fraction));
  const percent = String(Math.floor(done * 100)).padStart(3);
  return `[${'#'.repeat(Math.floor(done * BAR_COLUMNS)).padEnd(BAR_COLUMNS, '-')}] ${percent}% `;
}
