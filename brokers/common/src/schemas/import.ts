/** The rules for versions that keep the id and the number that another registry gave them. */
import { RobustError } from '@robustmq/core';
import { limitExceeded, schemaInvalid } from './errors.ts';
import { SCHEMA_LIMITS, type SchemaRow, type StoredSchema, type Subject, type SubjectVersion } from './schema.ts';
import type { Change, SchemaStore } from './store.ts';

export interface ImportedVersion {
  readonly id: number;
  /** By default the version that has this id, or else the next one. */
  readonly version?: number | undefined;
  /** The other registry's guid, which records may carry instead of the id. */
  readonly guid?: string | undefined;
  readonly deleted?: boolean;
  /** The mirror's source that it is copied from. */
  readonly source?: string;
  /** Late records of a promoted topic need it, so the mode does not matter. */
  readonly isLate?: boolean;
}

/** Clients read ids and versions as signed 32-bit integers. */
export const MAX_NUMBER = 2_147_483_647;
const GUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * Nothing is ever overwritten, because stored records and other schemas refer to ids and versions.
 * @throws SCHEMA_IMPORT_REFUSED, SCHEMA_INVALID, SCHEMA_LIMIT
 */
export function planImport(
  store: SchemaStore,
  subject: Subject,
  content: Omit<StoredSchema, 'id'>,
  { id, guid, deleted, source, version = versionFor(subject, id) }: ImportedVersion,
): { readonly result: SubjectVersion; readonly change?: Change } {
  if (![id, version].every((number) => Number.isInteger(number) && number > 0 && number <= MAX_NUMBER))
    throw schemaInvalid(`its id and version must be between 1 and ${MAX_NUMBER}`);
  if (guid !== undefined && !GUID.test(guid)) throw schemaInvalid('its guid is malformed');
  const known = store.schemas.get(id);
  const existing = subject.versions.find((one) => one.version === version);
  if (known !== undefined && known.normal !== content.normal) throw taken(`the id ${id}`);
  if (guid !== undefined && (store.withGuid(guid) ?? content).normal !== content.normal)
    throw taken(`the guid ${guid}`);
  if (existing !== undefined && existing.id !== id) throw taken(`version ${version} of ${subject.name}`);
  const result: SubjectVersion = { version, id, ...(deleted && { deleted }) };
  if (existing !== undefined && existing.deleted === result.deleted) return { result };
  const others = subject.versions.filter((one) => one !== existing);
  checkVersionCount({ ...subject, versions: others });
  const change = { subject: { ...subject, versions: [...others, result].sort((a, b) => a.version - b.version) } };
  if (known !== undefined) return { result, change };
  checkTotalBytes(store, content.schema);
  const add: SchemaRow = {
    ...content,
    id,
    key: MAX_NUMBER + 1 + store.revision,
    ...(guid && { importedGuid: guid }),
    ...(source !== undefined && { sameAt: [[source, true]] }),
  };
  return { result, change: { ...change, add, head: { ...store.head, lastId: Math.max(store.head.lastId, id) } } };
}

export function importRefused(message: string, hint: string): RobustError {
  return new RobustError('SCHEMA_IMPORT_REFUSED', message, { hint });
}

export function checkVersionCount({ name, versions }: Subject): void {
  if (versions.length >= SCHEMA_LIMITS.versions)
    throw limitExceeded(`subject ${name} has ${SCHEMA_LIMITS.versions} versions`);
}

export function checkTotalBytes({ bytes }: SchemaStore, added: string): void {
  if (bytes + added.length > SCHEMA_LIMITS.totalBytes)
    throw limitExceeded(`the total size of all schemas would exceed the limit of ${SCHEMA_LIMITS.totalBytes} bytes`);
}

function versionFor({ versions }: Subject, id: number): number {
  return versions.findLast((one) => one.id === id)?.version ?? (versions.at(-1)?.version ?? 0) + 1;
}

function taken(what: string): RobustError {
  return importRefused(`${what} belongs to another schema here`, 'Permanently delete that schema first');
}
