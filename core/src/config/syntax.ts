import type { YAMLError } from 'yaml';
import { UNKNOWN_ALIAS_ERROR } from './document.ts';
import type { ConfigCode } from './issue.ts';

/** A syntax error and its character offset in the file. */
export interface SyntaxFlaw {
  readonly code: ConfigCode;
  readonly offset: number;
  readonly message: string;
  readonly hint?: string | undefined;
}

/**
 * Returns the common mistake that explains the parser's first error, if there is one. Otherwise returns the parser's
 * errors.
 */
export function syntaxFlaws(errors: readonly YAMLError[], text: string): SyntaxFlaw[] {
  const [first] = errors;
  if (first === undefined) return [];
  const mistake = first.code === 'DUPLICATE_KEY' ? undefined : mistakeNear(first.pos[0], text);
  return mistake === undefined ? errors.map(flawOf) : [mistake];
}

interface CommonMistake {
  /** The match ends at the offending character. */
  readonly pattern: RegExp;
  /** The parser may report its error far from the mistake. */
  readonly anywhere?: true;
  /** The pattern applies only to block-style YAML, and is not a mistake in a JSON file. */
  readonly block?: true;
  readonly code?: ConfigCode;
  readonly message: string;
  readonly hint: string;
}

const COMMON_MISTAKES: readonly CommonMistake[] = [
  {
    pattern: /^[^#]*?[\uFFFD\0]/,
    anywhere: true,
    code: 'CONFIG_ENCODING',
    message: 'the file is not UTF-8 text',
    hint: 'Save it as UTF-8; is it the right file?',
  },
  {
    pattern: /^\s*`(?=``)/,
    anywhere: true,
    message: 'a line with ``` is left over from the page that the text was copied from',
    hint: 'Remove it',
  },
  { pattern: /^ *\t(?=\s*\S)/, block: true, message: 'the line begins with a tab', hint: 'Indent with spaces' },
  {
    pattern: /^[^#]*?(?:[-:,[{]\s*|^\s*)[“”„‟‘’‚‛]/,
    message: 'the quotes are typographic ones',
    hint: 'Type plain quotes (")',
  },
  { pattern: /^[^#"']*?[：，]/, message: 'the line has a full-width colon or comma', hint: 'Type : or , and a space' },
  {
    pattern: /^(?:[^#"']|"[^"]*"|'[^']*')*?(?:[-:]\s|[,[])\s*!(?!!)/,
    message: 'not valid YAML: a leading ! begins a tag',
    hint: 'Put the string in quotes',
  },
  { pattern: /^\s*\/(?=[/*])/, message: 'this is not a comment in YAML', hint: 'Begin comments with #' },
  {
    pattern: /^\s*[A-Za-z]\w*:(?=[^\s/\\])/,
    message: 'a space is missing after the colon',
    hint: 'Write it as name: value',
  },
];

/** Finds a common mistake in the line of this character or the line above. */
export function mistakeNear(at: number, text: string): SyntaxFlaw | undefined {
  const near = text.lastIndexOf('\n', text.lastIndexOf('\n', at - 1) - 1) + 1;
  const candidates = /^\s*\{/.test(text) ? COMMON_MISTAKES.filter(({ block }) => block !== true) : COMMON_MISTAKES;
  let offset = 0;
  for (const line of text.split('\n')) {
    for (const { pattern, anywhere = false, code: own = 'CONFIG_SYNTAX', message, hint } of candidates) {
      const [found] = anywhere || (offset >= near && offset <= at) ? (pattern.exec(line) ?? []) : [];
      if (found !== undefined) return { code: own, offset: offset + found.length - 1, message, hint };
    }
    offset += line.length + 1;
  }
  return undefined;
}

function flawOf(error: YAMLError): SyntaxFlaw {
  const [offset] = error.pos;
  const code = 'CONFIG_SYNTAX';
  const message = `not valid YAML: ${error.message.split('\n')[0]}`;
  switch (error.code) {
    case 'DUPLICATE_KEY':
      return {
        code: 'CONFIG_DUPLICATE_KEY',
        offset,
        message: 'this key appears twice',
        hint: 'Keep one of the two',
      };
    case 'BAD_ALIAS':
      return { code, offset, message: UNKNOWN_ALIAS_ERROR[0], hint: UNKNOWN_ALIAS_ERROR[1] };
    case 'BAD_SCALAR_START':
      return { code, offset, message, hint: 'Put the string in quotes' };
    case 'BAD_DQ_ESCAPE':
      return { code, offset, message, hint: 'Use single quotes: in double ones \\ begins an escape' };
    case 'MULTIPLE_DOCS':
      return { code, offset, message: 'a second document begins here', hint: 'Keep one, without a line --- between' };
    case 'TAB_AS_INDENT':
      return { code, offset, message, hint: 'Indent with spaces' };
    default:
      return { code, offset, message };
  }
}
