import { stat } from 'node:fs/promises';
import { type Document, LineCounter, visit } from 'yaml';
import { openFile } from '../runtime/fs/open-file.ts';
import { dataOf, parseYaml } from './document.ts';
import { Draft, dotted, type Path, put } from './draft.ts';
import { type ConfigCode, ConfigError, type ConfigIssue, type Origin } from './issue.ts';
import { flawOf, refusedCharacterIn } from './syntax.ts';
import { decodeText } from './text.ts';
import { REFERENCE } from './variables.ts';

export const CONFIG_LIMITS = {
  /** The maximum file size. */
  fileBytes: 1_048_576,
  /** The maximum number of values after aliases are expanded, which stops alias bombs. */
  values: 20_000,
  depth: 32,
} as const;

/** Reads one YAML or JSON file into a draft that records the line and column of every value. @throws ConfigError */
export async function readConfigFile(file: string, shownAs: string = file): Promise<Draft> {
  return parseConfig(decodeText(await readBounded(file, shownAs)), shownAs);
}

/** @throws ConfigError */
export function parseConfig(written: string, file: string): Draft {
  // a lone CR ends a line in YAML, but not for this parser, so a leading comment would hide the whole file
  const text = written.replace(/\r(?!\n)/g, '\n');
  const { document, lines } = parseWithReferences(text);
  const fail = (code: ConfigCode, offset: number, path: Path, message: string, hint?: string): never => {
    throw new ConfigError([issue(code, position(lines, file, offset), message, hint, path)]);
  };
  if (document === undefined) return fail('CONFIG_TOO_COMPLEX', 0, [], 'the file is nested too deeply');
  const refused = refusedCharacterIn(text);
  const flaws = refused === undefined ? [...document.errors, ...document.warnings].map(flawOf) : [refused];
  const [first, ...rest] = flaws.map((flaw) =>
    issue(flaw.code, position(lines, file, flaw.offset), flaw.message, flaw.hint),
  );
  if (first !== undefined) throw new ConfigError([first, ...rest.slice(0, 9)]);

  const draft = new Draft();
  draft.mark([], { kind: 'file', file, line: 0, column: 0 });
  const mark = (path: Path, value: number, key: number): void =>
    draft.mark(path, position(lines, file, value), position(lines, file, key));
  const root = dataOf(document, { fail, mark, limits: CONFIG_LIMITS });
  if (root === null) return draft;
  if (typeof root !== 'object' || Array.isArray(root))
    return fail('CONFIG_TYPE', 0, [], 'the file must be a map of settings', 'Start with a line such as "data: ./data"');
  for (const [key, value] of Object.entries(root)) put(draft.root, key, value);
  return draft;
}

interface Parsed {
  /** Undefined when nesting overflows the parser's stack. */
  readonly document: Document.Parsed | undefined;
  readonly lines: LineCounter;
}

/** Unicode noncharacters, which replace the braces of a `${NAME}` reference during parsing. */
const [OPEN, CLOSE] = ['\uFDD0', '\uFDD1'];

/**
 * Parses the file, allowing `{ port: ${PORT} }`. That is not valid YAML because of the inner braces, but people write
 * it. Valid YAML is never read differently.
 */
function parseWithReferences(text: string): Parsed {
  const asWritten = parseNested(text);
  if (asWritten.document?.errors.length === 0 || !text.includes('${')) return asWritten;
  const masked = parseNested(text.replace(REFERENCE, (found) => found.replaceAll('{', OPEN).replaceAll('}', CLOSE)));
  const restore = (value: string): string => value.replaceAll(OPEN, '{').replaceAll(CLOSE, '}');
  visit(masked.document ?? null, {
    Scalar: (_, node) => {
      if (typeof node.value === 'string') node.value = restore(node.value);
      if (node.source !== undefined) node.source = restore(node.source);
    },
  });
  return masked;
}

function parseNested(text: string): Parsed {
  const lines = new LineCounter();
  try {
    const document = parseYaml(text, { lineCounter: lines });
    // the parser may also report the overflow as one of its own errors
    const hasOverflowed = document.errors.some(({ message }) => message.includes('Maximum call stack'));
    return { document: hasOverflowed ? undefined : document, lines };
  } catch (error) {
    if (error instanceof RangeError) return { document: undefined, lines };
    throw error;
  }
}

async function readBounded(file: string, shownAs: string): Promise<Uint8Array> {
  const origin: Origin = { kind: 'file', file: shownAs, line: 0, column: 0 };
  try {
    // opening a pipe would wait for its writer
    const kind = await stat(file);
    if (!kind.isFile()) {
      const what = kind.isDirectory() ? 'it is a directory' : 'it is not a regular file';
      throw new ConfigError([issue('CONFIG_UNREADABLE', origin, `the file cannot be read: ${what}`)]);
    }
    await using handle = await openFile(file, 'r');
    const limit = CONFIG_LIMITS.fileBytes;
    const bytes = Buffer.alloc(limit + 1);
    let length = 0;
    while (length <= limit) {
      const { bytesRead } = await handle.read(bytes, length, limit + 1 - length, null);
      if (bytesRead === 0) return bytes.subarray(0, length);
      length += bytesRead;
    }
    throw new ConfigError([
      issue('CONFIG_TOO_LARGE', origin, `the file is larger than ${limit} bytes`, 'Is it the right file?'),
    ]);
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    const code = (error as NodeJS.ErrnoException).code;
    if (code === 'ENOENT')
      throw new ConfigError([
        issue('CONFIG_NOT_FOUND', origin, 'there is no such file', 'Write one with: robust-server config init'),
      ]);
    throw new ConfigError(
      [issue('CONFIG_UNREADABLE', origin, `the file cannot be read: ${code ?? String(error)}`)],
      error,
    );
  }
}

function position(lines: LineCounter, file: string, offset: number): Origin {
  const { line, col } = lines.linePos(offset);
  return { kind: 'file', file, line: Math.max(1, line), column: Math.max(1, col) };
}

function issue(code: ConfigCode, origin: Origin, message: string, hint?: string, path: Path = []): ConfigIssue {
  return { code, origin, path: dotted(path), message, ...(hint === undefined ? {} : { hint }) };
}
