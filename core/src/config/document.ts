import { Alias, type Document, isMap, isScalar, isSeq, type Node, type Pair, parseDocument, type Scalar } from 'yaml';
import { type Json, type JsonObject, type Path, put } from './draft.ts';
import type { ConfigCode } from './issue.ts';
import { UNKNOWN_ALIAS } from './syntax.ts';

export interface DocumentReader {
  /** `offset` counts characters of the text. */
  fail(code: ConfigCode, offset: number, path: Path, message: string, hint?: string): never;
  /** Records the offsets of a value and of its key. */
  mark?(path: Path, value: number, key: number): void;
  /** The maximum number of values after aliases are expanded, and the maximum nesting depth. */
  readonly limits: { readonly values: number; readonly depth: number };
}

const NO_VALUE_HINT = 'Write a space after each colon, and put a string with a comma in quotes';

/** Parses YAML with the same options for files, flags and the environment. */
export function parseYaml(text: string, options: Parameters<typeof parseDocument>[1] = {}): Document.Parsed {
  return parseDocument(text, { prettyErrors: false, strict: true, uniqueKeys: true, merge: true, ...options });
}

/** Converts an error-free document to plain data. */
export function dataOf(document: Document, reader: DocumentReader): Json {
  const { limits } = reader;
  let values = 0;

  const convert = (node: Node | null, path: Path, depth: number): Json => {
    const offset = startOf(node);
    if (++values > limits.values)
      reader.fail('CONFIG_TOO_COMPLEX', offset, [], `more than ${limits.values} values`, 'Use fewer aliases (*name)');
    if (depth > limits.depth)
      reader.fail('CONFIG_TOO_COMPLEX', offset, [], `nested more than ${limits.depth} levels deep`);
    const at = node instanceof Alias ? target(node, path) : node;
    if (isSeq<Node | null>(at))
      return at.items.map((item, i) => {
        reader.mark?.([...path, i], startOf(item), startOf(item));
        return convert(item, [...path, i], depth + 1);
      });
    if (isMap<Node, Node | null>(at)) return convertMap(at.items, path, depth);
    return isScalar(at) ? scalar(at) : null;
  };

  const convertMap = (pairs: readonly Pair<Node, Node | null>[], path: Path, depth: number): JsonObject => {
    const object: JsonObject = {};
    // apply merges first and in reverse order, so that the map's own keys win, followed by the earliest merge
    for (const { value } of pairs.filter(isMerge).toReversed()) {
      const from = value instanceof Alias ? target(value, path) : value;
      for (const source of (isSeq<Node>(from) ? from.items : [from]).toReversed()) {
        const merged = convert(source, path, depth + 1);
        if (typeof merged !== 'object' || merged === null || Array.isArray(merged))
          return reader.fail('CONFIG_SYNTAX', startOf(value), path, '<< takes a map, or a list of maps');
        for (const [key, inner] of Object.entries(merged)) put(object, key, inner);
      }
    }
    for (const pair of pairs) {
      if (isMerge(pair)) continue;
      const { key, value } = pair;
      if (!isScalar(key) || typeof key.value === 'object')
        return reader.fail('CONFIG_SYNTAX', startOf(key), path, 'a key must be a plain word');
      // as in `{ password:secret }` or `{ password: sec,ret }`, so the key must not get into a path or a message
      if (value === null)
        return reader.fail('CONFIG_SYNTAX', startOf(key), path, 'this text has no value', NO_VALUE_HINT);
      const name = key.source ?? String(key.value);
      const inner = [...path, name];
      reader.mark?.(inner, startOf(value), startOf(key));
      put(object, name, convert(value, inner, depth + 1));
    }
    return object;
  };

  const target = (alias: Alias, path: Path): Node => {
    const found = alias.resolve(document);
    if (found !== undefined) return found;
    return reader.fail('CONFIG_SYNTAX', startOf(alias), path, UNKNOWN_ALIAS.message, UNKNOWN_ALIAS.hint);
  };

  return convert(document.contents, [], 0);
}

function startOf(node: Node | null | undefined): number {
  return node?.range?.[0] ?? 0;
}

function isMerge({ key }: Pair<Node, unknown>): boolean {
  return isScalar(key) && key.type === 'PLAIN' && key.source === '<<';
}

function scalar({ value, source }: Scalar): Json {
  if (typeof value === 'bigint') return Number(value);
  // `10.000` could mean ten or ten thousand, so keep it as written until the schema's type is known
  if (typeof value === 'number' && source !== undefined && /^[1-9][0-9]{0,2}(\.000)+$/.test(source)) return source;
  if (typeof value === 'number' || typeof value === 'string' || typeof value === 'boolean') return value;
  return null;
}
