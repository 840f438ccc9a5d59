/** Formats payloads for display: as JSON, text, Avro, or a hex dump. */
import { avroAsJson, isAvroContainer } from './avro.ts';

export interface FormattedPayload {
  readonly kind: string;
  readonly text: string;
}

const LINE_CHARACTERS = 200;
const MAX_CHARACTERS = 200_000;
const MAX_HEX_BYTES = 4096;
const MAX_INDENTS = 20;
const CONTROL_CHARACTER = /[^\P{Cc}\t\r\n]/u;
const TRUNCATED_NOTICE = '\n… Truncated. Download the value to see all of it.';

/** Formats a key, header or value returned by the Admin API. */
export function inOneLine(text: string | null | undefined, base64: string | undefined): string {
  if (base64 !== undefined)
    return truncate(hex(Uint8Array.from(atob(base64.slice(0, 100)), (one) => one.charCodeAt(0))));
  if (typeof text !== 'string') return '(none)';
  return truncate(CONTROL_CHARACTER.test(text) ? hex(new TextEncoder().encode(text.slice(0, 100))) : text || '(empty)');
}

export async function formatPayload(bytes: Uint8Array, avroSchema: string): Promise<FormattedPayload> {
  if (avroSchema.trim() === '' && !isAvroContainer(bytes)) return formatWithoutSchema(bytes);
  try {
    return { kind: 'Avro', text: indented(await avroAsJson(bytes, avroSchema)) };
  } catch (error) {
    const { kind, text } = formatWithoutSchema(bytes);
    return { kind: `${kind}. Not shown as Avro: ${error instanceof Error ? error.message : error}`, text };
  }
}

function formatWithoutSchema(bytes: Uint8Array): FormattedPayload {
  const text = utf8In(bytes);
  if (text === undefined || CONTROL_CHARACTER.test(text)) return { kind: 'Binary', text: hexDump(bytes) };
  try {
    JSON.parse(text);
    return { kind: 'JSON', text: indented(text) };
  } catch {
    return { kind: 'Text', text: truncate(text, MAX_CHARACTERS, TRUNCATED_NOTICE) };
  }
}

function utf8In(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** Indents token by token, because parsing and re-serializing would round large numbers and reorder keys. */
function indented(json: string): string {
  if (json.length > MAX_CHARACTERS) return truncate(json, MAX_CHARACTERS, TRUNCATED_NOTICE);
  let depth = 0;
  const line = (change: number): string => {
    depth += change;
    return `\n${'  '.repeat(Math.min(depth, MAX_INDENTS))}`;
  };
  return json.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') return token + line(1);
    if (token === '}' || token === ']') return line(-1) + token;
    if (token === ',') return token + line(0);
    return token === ':' ? ': ' : token.trim();
  });
}

function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(bytes.length, MAX_HEX_BYTES); at += 8) {
    const some = bytes.subarray(at, at + 8);
    const letters = String.fromCharCode(...some).replace(/[^ -~]/g, '.');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex(some).padEnd(23)}  ${letters}`);
  }
  return lines.join('\n') + (bytes.length > MAX_HEX_BYTES ? TRUNCATED_NOTICE : '');
}

function hex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');
}

function truncate(text: string, maxLength = LINE_CHARACTERS, mark = '…'): string {
  return text.length > maxLength ? text.slice(0, maxLength) + mark : text;
}
