import { decodeText } from '@robustmq/core/internal/config';

export interface Line {
  /** From 1. */
  readonly line: number;
  readonly text: string;
}

/** What the import has to say about a line. It never contains a password or a hash. */
export interface Finding {
  readonly file: 'passwords' | 'acl';
  readonly line: number;
  /** `error` stops the whole import, `skipped` leaves the line out, and `note` describes a line that is imported. */
  readonly kind: 'error' | 'skipped' | 'note';
  readonly message: string;
}

/** The trimmed lines of a file, without comments and empty lines. */
export function* linesOf(bytes: Uint8Array): Generator<Line> {
  const lines = decodeText(bytes).split(/\r\n|\n|\r/);
  for (const [at, written] of lines.entries()) {
    // files that were joined with `cat` have byte-order marks in the middle
    const text = trimBlanks(written.startsWith('\uFEFF') ? written.slice(1) : written);
    if (text !== '' && !text.startsWith('#')) yield { line: at + 1, text };
  }
}

/** Like mosquitto, this trims only ASCII white space: any other character is part of a name. */
export function trimBlanks(text: string): string {
  let [start, end] = [0, text.length];
  while (start < end && BLANKS.includes(text.charAt(start))) start++;
  while (end > start && BLANKS.includes(text.charAt(end - 1))) end--;
  return text.slice(start, end);
}

export function quoted(text: string): string {
  return JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}...` : text);
}

const BLANKS = ' \t\v\f';
