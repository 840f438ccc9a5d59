/** Gives the server and the tables the members that the published types leave out. The classes document them. */
import type { SchemaClient } from '@robustmq/core';
import type { SchemaCatalog } from './catalog.ts';
import type { ImportedVersion } from './import.ts';
import type { SchemaRegistry } from './registry.ts';
import type { RegistryMode, Schema, StoredSchema, SubjectVersion } from './schema.ts';
import type { SourceIds } from './source-ids.ts';

export interface InternalCatalog extends SchemaCatalog {
  registryMode(subject?: string): RegistryMode;
  ownMode(subject?: string): RegistryMode | undefined;
  sizeOf(id: number): number;
}

export interface InternalRegistry extends SchemaRegistry {
  readonly ids: SourceIds;
  readonly knownCatalog: InternalCatalog;
  catalog(id?: number | string): Promise<InternalCatalog>;
  import(name: string, schema: Schema, as: ImportedVersion, client?: SchemaClient): Promise<SubjectVersion>;
  setMode(name: string | undefined, mode: RegistryMode, isForced?: boolean): Promise<void>;
  skipIds(count: number): Promise<void>;
  normalOf(schema: Schema): Promise<string>;
  setSameAt(stored: StoredSchema, source: string, isSame: boolean): Promise<void>;
}

export function internalRegistry(registry: SchemaRegistry): InternalRegistry {
  return registry;
}
