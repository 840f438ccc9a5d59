/**
 * The pattern of a RabbitMQ policy or permission. It is matched on the event loop, so it never backtracks: RE2
 * takes time proportional to the length of the name and the size of the compiled pattern, and both are limited.
 */
import { createRequire } from 'node:module';
import { errorMessage } from '@robustmq/core/internal/runtime';

export interface NamePattern {
  /** The number of instructions that matching may run for each character of a name. */
  readonly cost: number;
  /** Whether the pattern matches anywhere in the name. */
  test(name: string): boolean;
}

/** Bounds the compiler's work, since it expands `x{n}` before the size of the result is known. */
const MAX_REPETITIONS = 2000;
/** The compiler copies a table for each Unicode class, such as `\pL`. */
const MAX_UNICODE_CLASSES = 32;
const MAX_NAME_LIST_LENGTH = 262_144;
const SPECIAL = '\\^$.*+?()[]{}|';

/** @throws SyntaxError */
export function compileNamePattern(
  source: string,
  { maxLength, maxCost }: { readonly maxLength: number; readonly maxCost: number },
): NamePattern {
  const names = source.length <= MAX_NAME_LIST_LENGTH ? namesIn(source) : undefined;
  if (names !== undefined) return { cost: 1, test: (name) => names.has(name) };
  if (source.length > maxLength) throw invalid(`it is longer than ${maxLength} characters`);
  const literal = literalPattern(source);
  if (literal !== undefined) return literal;
  if ((source.match(/\\p/gi)?.length ?? 0) > MAX_UNICODE_CLASSES)
    throw invalid(`it has more than ${MAX_UNICODE_CLASSES} Unicode classes`);
  // the compiler would fold the case of every character in the range
  if (/\(\?[a-zA-Z-]*i/.test(source) && /-(?:\\x\{|\\?\P{ASCII})/u.test(source))
    throw invalid('with (?i), a range may have only ASCII characters');
  const counts = [...source.matchAll(/\{(?:\d+,)?(\d+),?\}/g)].map(([, count]) => Number(count));
  const pattern = counts.reduce((sum, count) => sum + count, 0) > MAX_REPETITIONS ? undefined : withLookahead(source);
  if (pattern === undefined || pattern.cost > maxCost) throw invalid('it is too complex; use fewer repetitions');
  return pattern;
}

/** A pattern that matches exactly these names. */
export function patternFor(names: readonly string[]): string {
  return `^(${names.map(escapePattern).join('|')})$`;
}

export function escapePattern(text: string): string {
  return [...text].map((char) => (SPECIAL.includes(char) ? `\\${char}` : char)).join('');
}

/** The inverse of {@link patternFor}. Undefined for any other pattern. */
function namesIn(source: string): Set<string> | undefined {
  if (!source.startsWith('^(') || !source.endsWith(')$')) return undefined;
  const names = new Set<string>();
  let name = '';
  for (let at = 2, end = source.length - 2; at < end; at++) {
    const char = source.charAt(at);
    if (char === '|') {
      names.add(name);
      name = '';
    } else if (!SPECIAL.includes(char)) name += char;
    else if (char === '\\' && ++at < end && SPECIAL.includes(source.charAt(at))) name += source.charAt(at);
    else return undefined;
  }
  return names.add(name);
}

/** Most patterns are `^text`, `^text.*` or `^text$`, which need no regular expression. */
function literalPattern(source: string): NamePattern | undefined {
  const [, escaped, end] = /^\^((?:[\w:/-]|\\[.-])*)(\$|\.\*|)$/.exec(source) ?? [];
  const text = escaped?.replaceAll('\\', '');
  if (text === undefined) return undefined;
  return { cost: 1, test: (name) => (end === '$' ? name === text : name.startsWith(text)) };
}

/**
 * RE2 has no lookahead, but RabbitMQ's users rely on it to exclude names. The two usual forms, `^(?!X)Y` and
 * `^((?!X).)*$`, are evaluated as separate patterns.
 */
function withLookahead(source: string): NamePattern {
  const [, prefix] = /^(\^\((?:\?:)?)\(\?!/.exec(source) ?? [];
  if (prefix !== undefined) {
    const end = indexOutsideGroups(source, ')', prefix.length + 3);
    if (end >= 0 && source.slice(end) === ').)*$') return not(compile(source.slice(prefix.length + 3, end), false));
  }
  const end = /^\^\(\?[!=]/.test(source) ? indexOutsideGroups(source, ')', 4) : -1;
  if (end < 0 || indexOutsideGroups(source, '|', end + 1) >= 0) return compile(source);
  const ahead = compile(`^(?:${source.slice(4, end)})`);
  const [first, rest] = [source[3] === '!' ? not(ahead) : ahead, withLookahead(`^${source.slice(end + 1)}`)];
  return { cost: first.cost + rest.cost, test: (name) => first.test(name) && rest.test(name) };
}

function not({ cost, test }: NamePattern): NamePattern {
  return { cost, test: (name) => !test(name) };
}

/** The index of the first `wanted` that is not escaped, in a character class or in a nested group; or -1. */
function indexOutsideGroups(source: string, wanted: string, from: number): number {
  let depth = 0;
  for (const { 0: token, index } of source.slice(from).matchAll(/\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|[()|]/gs)) {
    if (depth === 0 && token === wanted) return from + index;
    if (token === '(') depth++;
    else if (token === ')') depth--;
  }
  return -1;
}

interface Re2 {
  readonly LOOKBEHINDS: number;
  compile(
    pattern: string,
    flags: number,
  ): { programSize(): number; matcher(text: string): { find(): boolean; start(): number } };
}

let re2: Re2 | undefined;

/** `mayStartAtEnd`: whether an empty match at the end of the name counts. */
function compile(source: string, mayStartAtEnd = true): NamePattern {
  // loaded on first use, so that a node without patterns does not pay for it
  const library: Re2 = re2 ?? createRequire(import.meta.url)('re2js').RE2JS;
  re2 = library;
  try {
    const compiled = library.compile(source, /\(\?<[!=]/.test(source) ? library.LOOKBEHINDS : 0);
    const test = (name: string): boolean => {
      const matcher = compiled.matcher(name);
      return matcher.find() && (mayStartAtEnd || matcher.start() < name.length);
    };
    return { cost: compiled.programSize(), test };
  } catch (error) {
    throw invalid(`${errorMessage(error)}. Use RE2 syntax; a lookahead must directly follow a leading ^`);
  }
}

function invalid(why: string): SyntaxError {
  return new SyntaxError(`the pattern is invalid: ${why}`);
}
