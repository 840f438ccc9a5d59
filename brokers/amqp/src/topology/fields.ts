/** Helpers to store, compare and display field tables. */
import { unpooledCopy } from '@robustmq/core/internal/runtime';
import { type FieldTable, type FieldValue, NO_FIELDS } from '../model/message.ts';

/** A table as lossless JSON, sorted by name. */
export type SavedTable = readonly (readonly [name: string, value: SavedValue])[];
type SavedValue = readonly [type: FieldValue['type'], value: unknown];

export function saveTable(table: FieldTable): SavedTable {
  return [...table].map(([name, field]) => [name, saveValue(field)] as const).sort(([a], [b]) => (a < b ? -1 : 1));
}

export function loadTable(saved: SavedTable): FieldTable {
  return saved.length === 0 ? NO_FIELDS : new Map(saved.map(([name, value]) => [name, loadValue(value)]));
}

/** Returns the same string for equal values, whichever numeric width or string type the client chose. */
export function comparable(field: FieldValue): string {
  switch (field.type) {
    case 'S':
    case 'x':
      return `s${field.value.length}:${bufferOf(field.value).toString('latin1')}`;
    case 'A':
      return `[${field.value.map(comparable).join()}]`;
    case 'F':
      return comparableTable(field.value);
    case 'D':
      return `${field.value.digits}e-${field.value.scale}`;
    default:
      return String(field.value);
  }
}

export function comparableTable(table: FieldTable): string {
  const fields = [...table].map(([name, field]) => `${name.length}:${name}=${comparable(field)}`);
  return `{${fields.sort().join()}}`;
}

export function textOf(field: FieldValue | undefined): string | undefined {
  return field?.type === 'S' ? bufferOf(field.value).toString() : undefined;
}

export function integerOf(field: FieldValue | undefined): number | undefined {
  return field !== undefined && 'bBsuIil'.includes(field.type) ? Number(field.value) : undefined;
}

function saveValue(field: FieldValue): SavedValue {
  switch (field.type) {
    case 'S':
    case 'x':
      return [field.type, bufferOf(field.value).toString('latin1')];
    // JSON has neither 64-bit integers nor NaN
    case 'l':
    case 'T':
    case 'f':
    case 'd':
      return [field.type, String(field.value)];
    case 'A':
      return ['A', field.value.map(saveValue)];
    case 'F':
      return ['F', saveTable(field.value)];
    default:
      return [field.type, field.value];
  }
}

/** The inverse of {@link saveValue}. The casts are safe because that function produced the value. */
function loadValue([type, value]: SavedValue): FieldValue {
  switch (type) {
    case 'S':
    case 'x':
      return { type, value: unpooledCopy(Buffer.from(String(value), 'latin1')) };
    case 'l':
    case 'T':
      return { type, value: BigInt(String(value)) };
    case 'f':
    case 'd':
      return { type, value: Number(value) };
    case 'A':
      return { type, value: (value as SavedValue[]).map(loadValue) };
    case 'F':
      return { type, value: loadTable(value as SavedTable) };
    default:
      return { type, value } as FieldValue;
  }
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
