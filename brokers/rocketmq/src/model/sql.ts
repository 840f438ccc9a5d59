/**
 * Parses the subset of SQL92 that RocketMQ supports. Keywords are case-insensitive. A missing property makes a
 * condition unknown, and a message matches only if the result is true.
 *
 *     or         and { OR and }
 *     and        not { AND not }
 *     not        NOT not | "(" or ")" | condition
 *     condition  value [ ("=" | "<>" | "<" | "<=" | ">" | ">=") value | IS [NOT] NULL | [NOT] test ]
 *     test       BETWEEN value AND value | IN "(" text { "," text } ")" | (CONTAINS | STARTSWITH | ENDSWITH) text
 *     value      property | number | 'text' | TRUE | FALSE | NULL
 */
import { RocketError } from '../errors.ts';

const MAX_DEPTH = 64;
const TOKEN =
  /\s*(?:'((?:[^']|'')*)'|([+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?)l?|([a-z_$][\w$.]*)|(<>|[<>]=?|[=(),]))/iy;
const NUMBER = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const KEYWORDS: ReadonlySet<string> = new Set(
  'AND OR NOT IS NULL TRUE FALSE BETWEEN IN CONTAINS STARTSWITH ENDSWITH'.split(' '),
);

export type Properties = (name: string) => string | undefined;
/** Returns undefined for SQL's UNKNOWN. */
type Condition = (properties: Properties) => boolean | undefined;
type Value = string | number | bigint | boolean | undefined;

interface Token {
  readonly kind: 'text' | 'number' | 'name' | 'sign';
  readonly text: string;
}

interface Operand {
  readonly kind: Token['kind'];
  of(properties: Properties): Value;
}

const COMPARISONS: ReadonlyMap<string, (order: number) => boolean> = new Map([
  ['<', (order: number) => order < 0],
  ['<=', (order: number) => order <= 0],
  ['>', (order: number) => order > 0],
  ['>=', (order: number) => order >= 0],
]);

const STRING_OPERATORS = { CONTAINS: 'includes', STARTSWITH: 'startsWith', ENDSWITH: 'endsWith' } as const;

/** @throws FILTER_INVALID */
export function parseSql(text: string): (properties: Properties) => boolean {
  const condition = new Parser(tokensOf(text.trim())).parse();
  return (properties) => condition(properties) === true;
}

function tokensOf(text: string): Token[] {
  const tokens: Token[] = [];
  for (let at = 0; at < text.length; at = TOKEN.lastIndex) {
    TOKEN.lastIndex = at;
    const [all, quoted, number, name, sign = ''] = TOKEN.exec(text) ?? [];
    if (all === undefined) throw invalid(`${JSON.stringify(text.slice(at, at + 20))} cannot be read`);
    if (quoted !== undefined) tokens.push({ kind: 'text', text: quoted.replaceAll("''", "'") });
    else if (number !== undefined) tokens.push({ kind: 'number', text: number });
    else if (name === undefined) tokens.push({ kind: 'sign', text: sign });
    else if (KEYWORDS.has(name.toUpperCase())) tokens.push({ kind: 'sign', text: name.toUpperCase() });
    else tokens.push({ kind: 'name', text: name });
  }
  return tokens;
}

class Parser {
  readonly #tokens: readonly Token[];
  #at = 0;

  constructor(tokens: readonly Token[]) {
    this.#tokens = tokens;
  }

  parse(): Condition {
    const condition = this.#or(0);
    if (this.#at < this.#tokens.length) throw this.#expected('AND, OR or the end');
    return condition;
  }

  #or(depth: number): Condition {
    const parts = [this.#and(depth)];
    while (this.#accept('OR')) parts.push(this.#and(depth));
    return combine(true, parts);
  }

  #and(depth: number): Condition {
    const parts = [this.#not(depth)];
    while (this.#accept('AND')) parts.push(this.#not(depth));
    return combine(false, parts);
  }

  #not(depth: number): Condition {
    if (depth > MAX_DEPTH) throw invalid(`it is nested more than ${MAX_DEPTH} deep`);
    if (this.#accept('NOT')) return not(this.#not(depth + 1));
    if (!this.#accept('(')) return this.#condition();
    const inner = this.#or(depth + 1);
    this.#require(')');
    return inner;
  }

  #condition(): Condition {
    const left = this.#value();
    if (this.#accept('=')) return equal(left, this.#value());
    if (this.#accept('<>')) return not(equal(left, this.#value()));
    for (const sign of COMPARISONS.keys()) if (this.#accept(sign)) return ordered(left, sign, this.#value());
    const is = this.#accept('IS');
    const isNegated = this.#accept('NOT');
    if (is) this.#require('NULL');
    const test: Condition | undefined = is ? (properties) => left.of(properties) === undefined : this.#test(left);
    if (test !== undefined) return isNegated ? not(test) : test;
    if (isNegated || left.kind !== 'sign') throw this.#expected('a comparison');
    return (properties) => booleanOf(left.of(properties));
  }

  #test(left: Operand): Condition | undefined {
    const ofText =
      (holds: (text: string) => boolean): Condition =>
      (properties) => {
        const value = left.of(properties);
        return typeof value === 'string' ? holds(value) : undefined;
      };
    if (this.#accept('BETWEEN')) {
      const low = ordered(left, '>=', this.#value());
      this.#require('AND');
      return combine(false, [low, ordered(left, '<=', this.#value())]);
    }
    if (this.#accept('IN')) {
      this.#require('(');
      const texts = new Set([this.#text()]);
      while (this.#accept(',')) texts.add(this.#text());
      this.#require(')');
      return ofText((text) => texts.has(text));
    }
    for (const [word, method] of Object.entries(STRING_OPERATORS)) {
      if (!this.#accept(word)) continue;
      const part = this.#text();
      return ofText((text) => text[method](part));
    }
    return undefined;
  }

  #value(): Operand {
    if (this.#accept('TRUE')) return { kind: 'sign', of: () => true };
    if (this.#accept('FALSE')) return { kind: 'sign', of: () => false };
    if (this.#accept('NULL')) return { kind: 'sign', of: () => undefined };
    const token = this.#tokens[this.#at];
    if (token === undefined || token.kind === 'sign') throw this.#expected('a property or a value');
    this.#at++;
    const { kind, text } = token;
    const constant = kind === 'number' ? numberOf(text) : text;
    return { kind, of: kind === 'name' ? (properties) => properties(text) : () => constant };
  }

  #text(): string {
    const token = this.#tokens[this.#at];
    if (token?.kind !== 'text') throw this.#expected('a string in single quotes');
    this.#at++;
    return token.text;
  }

  #accept(sign: string): boolean {
    const token = this.#tokens[this.#at];
    if (token?.kind !== 'sign' || token.text !== sign) return false;
    this.#at++;
    return true;
  }

  #require(sign: string): void {
    if (!this.#accept(sign)) throw this.#expected(sign);
  }

  #expected(what: string): RocketError {
    const found = this.#tokens[this.#at]?.text.slice(0, 20);
    return invalid(`${what} is expected ${found === undefined ? 'at its end' : `at ${JSON.stringify(found)}`}`);
  }
}

/** Combines conditions: one true part decides an OR, and one false part decides an AND. */
function combine(deciding: boolean, parts: readonly Condition[]): Condition {
  return (properties) => {
    let result: boolean | undefined = !deciding;
    for (const part of parts) {
      const holds = part(properties);
      if (holds === deciding) return deciding;
      if (holds === undefined) result = undefined;
    }
    return result;
  };
}

function not(condition: Condition): Condition {
  return (properties) => {
    const holds = condition(properties);
    return holds === undefined ? undefined : !holds;
  };
}

/**
 * Builds an equality condition. Properties are strings, so the other operand's type determines how a property is
 * parsed.
 */
function equal(left: Operand, right: Operand): Condition {
  if (left.kind === 'number' || right.kind === 'number') return compared(left, right, (order) => order === 0);
  const read = left.kind === 'sign' || right.kind === 'sign' ? booleanOf : (value: Value) => value;
  return (properties) => {
    const [one, other] = [read(left.of(properties)), read(right.of(properties))];
    return one === undefined || other === undefined ? undefined : one === other;
  };
}

function ordered(left: Operand, sign: string, right: Operand): Condition {
  const holds = COMPARISONS.get(sign);
  if (holds === undefined || [left, right].some(({ kind }) => kind === 'text' || kind === 'sign'))
    throw invalid(`${sign} and BETWEEN compare numbers only`);
  return compared(left, right, holds);
}

function compared(left: Operand, right: Operand, holds: (order: number) => boolean): Condition {
  return (properties) => {
    const [one, other] = [numberOf(left.of(properties)), numberOf(right.of(properties))];
    if (one === undefined || other === undefined) return undefined;
    return holds(one < other ? -1 : Number(one > other));
  };
}

/** Uses bigint for long integers, so that 64-bit ids keep all their digits. */
function numberOf(value: Value): number | bigint | undefined {
  if (typeof value !== 'string') return typeof value === 'boolean' ? undefined : value;
  if (value.length > 400 || !NUMBER.test(value)) return undefined;
  return /^-?\d{16,19}$/.test(value) ? BigInt(value) : Number(value);
}

function booleanOf(value: Value): boolean | undefined {
  if (typeof value === 'string') return value.length === 4 && value.toLowerCase() === 'true';
  return typeof value === 'boolean' ? value : undefined;
}

function invalid(why: string): RocketError {
  return new RocketError('FILTER_INVALID', `the SQL filter is not valid: ${why}`);
}
