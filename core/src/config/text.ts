import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';
import { parseUnit } from '../runtime/units.ts';
import type { ConfigCode } from './issue.ts';

/** A problem in a piece of text, and its character offset. */
export interface TextProblem {
  readonly code: ConfigCode;
  readonly at: number;
  readonly message: string;
  readonly hint: string;
}

/**
 * Decodes UTF-8, or UTF-16 with a byte-order mark. Invalid bytes become U+FFFD, which is harmless in a
 * comment; in a key or value, {@link flawIn} reports it.
 */
export function decodeText(bytes: Uint8Array): string {
  return legacyHookDecode(bytes);
}

/** Normalizes line ends and spaces to those that YAML recognizes, without changing any character's offset. */
export function plainText(text: string): string {
  return text.replace(/\r(?!\n)/g, '\n').replace(SPACES, ' ');
}

/**
 * Finds invisible or lookalike characters in a key or value as written in the file. They would otherwise become part of
 * a topic or folder name.
 */
export function flawIn(written: string): TextProblem | undefined {
  const undecodable = /[\uFFFD\0]/.exec(written);
  if (undecodable !== null)
    return {
      code: 'CONFIG_ENCODING',
      at: undecodable.index,
      message: 'found a character that is not UTF-8',
      hint: 'Save the file as UTF-8, or type the character again',
    };
  const quote = /^[“”„‟‘’‚‛«»‹›「」]/.exec(written);
  if (quote !== null)
    return {
      code: 'CONFIG_VALUE',
      at: 0,
      message: `${quote[0]} is not a quote in YAML, so it becomes part of the text`,
      hint: 'Type plain quotes (") or none',
    };
  const invisible = INVISIBLE.exec(written);
  // `64 MB` pasted from a web page is unambiguous
  if (invisible === null || isSizeOrDuration(written)) return undefined;
  const code = (invisible[0].codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0');
  return {
    code: 'CONFIG_VALUE',
    at: invisible.index,
    message: `found ${NAMES[code] ?? 'a character that is invisible or looks like a space'} (U+${code})`,
    hint: `Type a space or remove it; if it is intended, write "\\u${code}" in double quotes`,
  };
}

/** Characters that look like a space, but that YAML does not treat as one. */
const SPACES = /[\u00A0\u1680\u2000-\u200A\u202F\u205F]/g;
/** U+3000 is an ordinary character within Japanese text. */
const INVISIBLE = /[\u0085\u00A0\u00AD\u1680\u2000-\u200B\u2028\u2029\u202F\u205F\u2060\uFEFF]|^\u3000|\u3000$/;

const NAMES: Readonly<Record<string, string>> = {
  '00A0': 'a no-break space',
  '200B': 'a zero-width space',
  FEFF: 'a byte-order mark',
};

function isSizeOrDuration(written: string): boolean {
  const text = written.replace(/^(["'])(.*)\1$/s, '$2');
  return parseUnit('bytes', text) !== undefined || parseUnit('ms', text) !== undefined;
}
