import { CST, type ErrorCode, Lexer, type YAMLError } from 'yaml';
import type { ConfigCode } from './issue.ts';

/** A problem in YAML text and its character offset. It never quotes the text, which may be a password. */
export interface SyntaxFlaw {
  readonly code: ConfigCode;
  readonly offset: number;
  readonly message: string;
  readonly hint?: string | undefined;
}

const QUOTE_IT = 'Put the string in quotes';

export const UNKNOWN_ALIAS: Pick<SyntaxFlaw, 'message' | 'hint'> = {
  message: '* refers to an anchor in YAML, and no anchor has this name',
  hint: QUOTE_IT,
};

/** These replace the parser's messages that can quote the text, or that speak of its API. */
const OWN_MESSAGES: { readonly [Code in ErrorCode]?: Partial<SyntaxFlaw> } = {
  BAD_ALIAS: UNKNOWN_ALIAS,
  BAD_DIRECTIVE: { message: 'not valid YAML: a leading % begins a directive', hint: QUOTE_IT },
  BAD_DQ_ESCAPE: {
    message: 'not valid YAML: an unknown escape sequence',
    hint: 'Use single quotes: in double ones \\ begins an escape',
  },
  BAD_SCALAR_START: { message: 'not valid YAML: a plain string cannot begin with this character', hint: QUOTE_IT },
  DUPLICATE_KEY: { code: 'CONFIG_DUPLICATE_KEY', message: 'this key appears twice', hint: 'Keep one of the two' },
  MULTIPLE_DOCS: { message: 'a second document begins here', hint: 'Keep one, without a line --- between' },
  TAG_RESOLVE_FAILED: { message: 'not valid YAML: a leading ! begins a tag', hint: QUOTE_IT },
  UNEXPECTED_TOKEN: {
    message: 'not valid YAML: unexpected text',
    hint: 'Check the indentation and brackets, or put the string in quotes',
  },
};

export function flawOf({ code, pos: [offset], message }: YAMLError): SyntaxFlaw {
  return { code: 'CONFIG_SYNTAX', offset, message: `not valid YAML: ${message}`, ...OWN_MESSAGES[code] };
}

/** Characters that YAML accepts, but that would become part of a topic's or folder's name unnoticed. */
const REFUSED_CHARACTERS = [
  {
    pattern: /[\uFFFD\0]/,
    code: 'CONFIG_ENCODING',
    what: 'a character that is not UTF-8',
    hint: 'Save the file as UTF-8',
  },
  {
    // U+3000 is an ordinary character within Japanese text
    pattern: /[\u0085\u00A0\u00AD\u1680\u2000-\u200B\u2028\u2029\u202F\u205F\u2060\uFEFF]|^\u3000|\u3000$/,
    code: 'CONFIG_VALUE',
    what: 'a no-break space or another invisible character',
    hint: 'Type a space or remove it; if it is intended, write it as \\uXXXX in double quotes',
  },
  {
    pattern: /^[“”„‟‘’‚‛«»‹›「」]/,
    code: 'CONFIG_VALUE',
    what: 'a typographic quote, which is not a quote in YAML',
    hint: 'Type plain quotes (") or none',
  },
] as const;

/** Finds the first refused character outside comments. */
export function refusedCharacterIn(text: string): SyntaxFlaw | undefined {
  let offset = 0;
  for (const token of new Lexer().lex(text)) {
    // the lexer also yields markers that are not in the text
    if (!text.startsWith(token, offset)) continue;
    const isContent = token !== CST.BOM && CST.tokenType(token) !== 'comment';
    for (const { pattern, code, what, hint } of isContent ? REFUSED_CHARACTERS : []) {
      const at = token.search(pattern);
      if (at < 0) continue;
      const unit = token.charCodeAt(at).toString(16).toUpperCase().padStart(4, '0');
      return { code, offset: offset + at, message: `found ${what} (U+${unit})`, hint };
    }
    offset += token.length;
  }
  return undefined;
}
