/**
 * Which column belongs to which field of a schema. If the column's name does not say so, its `doc` does. The text of
 * `doc` is therefore part of the stored format.
 */
import type { IcebergField } from '../schema.ts';
import type { Shape } from './shape.ts';

export type DataField = IcebergField & { readonly doc?: string };

const MAX_NAME_LENGTH = 128;

export function docFor(name: string, shape: Shape): string {
  if (typeof shape !== 'string' && shape.kind !== 'struct') return docFor(name, shape.of);
  return `Field ${JSON.stringify(name)}${shape === 'json' ? ', as JSON' : ''}`;
}

export function docOf({ name, doc }: Pick<DataField, 'name' | 'doc'>): string {
  return doc ?? docFor(name, 'string');
}

/** Readers ignore case and split names at dots, so names are simplified and then made unique. */
export function nameColumn(
  field: string,
  shape: Shape,
  siblings: readonly DataField[],
): Pick<DataField, 'name' | 'doc'> {
  const taken = new Set(siblings.map(({ name }) => name.toLowerCase()));
  const base = field.slice(0, MAX_NAME_LENGTH).replace(/[^\p{L}\p{M}\p{N}_]/gu, '_') || '_';
  const typed = `${base}_${typeof shape === 'string' ? shape.replace(/\(.*/, '') : shape.kind}`;
  let name = base;
  for (let attempt = 1; taken.has(name.toLowerCase()); attempt++) name = attempt === 1 ? typed : `${typed}_${attempt}`;
  const doc = docFor(field, shape);
  return doc === docOf({ name }) ? { name } : { name, doc };
}
