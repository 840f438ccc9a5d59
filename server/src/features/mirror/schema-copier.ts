import { isDeepStrictEqual } from 'node:util';
import { COMPATIBILITIES, SCHEMA_LIMITS, type StoredSchema } from '@robustmq/broker-common';
import type { InternalRegistry } from '@robustmq/broker-common/internal';
import { RobustError } from '@robustmq/core';
import { checkSchemaBody, importIn, schemaIn } from '../schemas/schema-json.ts';
import type { SourceRegistry } from './source-registry.ts';

/** Errors that concern one version, and that a retry would repeat. */
const REFUSALS = ['SCHEMA_IMPORT_REFUSED', 'SCHEMA_INVALID', 'SCHEMA_LIMIT', 'SUBJECT_INVALID', 'REQUEST_INVALID'];

/** Copies the subjects that are in import mode here. Any number of nodes can do so at once. */
export class SchemaCopier {
  /** By subject: why one of its versions was not copied. */
  readonly refused: Map<string, string> = new Map();
  readonly #source: SourceRegistry;
  readonly #registry: InternalRegistry;
  readonly #name: string;

  constructor(name: string, source: SourceRegistry, registry: InternalRegistry) {
    this.#name = name;
    this.#source = source;
    this.#registry = registry;
  }

  async copyAll(): Promise<void> {
    const subjects = new Set(await this.#source.list('/subjects?deleted=true', isString));
    for (const subject of this.refused.keys()) if (!subjects.has(subject)) this.refused.delete(subject);
    await this.#copyRule(undefined);
    let failure: unknown;
    for (const subject of subjects)
      try {
        await this.copySubject(subject);
        await this.#copyRule(subject);
      } catch (error) {
        failure ??= error;
        // ends the round if the whole registry is down, which would cost a timeout for each subject
        await this.#source.get('/config');
      }
    if (failure !== undefined) throw failure;
  }

  /** Records whether the source has our schema under this id, if it has the id. Works in any mode. */
  async compare(id: number): Promise<void> {
    await this.#compareWith(id, await this.#source.get(`/schemas/ids/${id}`));
  }

  async copyId(id: number): Promise<void> {
    for (const subject of await this.#source.list(`/schemas/ids/${id}/subjects?deleted=true`, isString))
      await this.copySubject(subject);
  }

  async copySubject(subject: string): Promise<void> {
    // in this order, a version that is added meanwhile is not taken for a deleted one
    const all = await this.#source.list(`${versionsPath(subject)}?deleted=true`, isNumber);
    const live = new Set(await this.#source.list(versionsPath(subject), isNumber));
    let reason: string | undefined;
    for (const version of all)
      try {
        // the last version is always read, to notice a subject that was erased and registered again
        await this.#copyVersion(subject, version, !live.has(version), { mustRead: version === all.at(-1) });
      } catch (error) {
        if (!isRefusal(error)) throw error;
        reason ??= `version ${version}: ${error.message}`;
      }
    if (reason === undefined) this.refused.delete(subject);
    else this.refused.set(subject, reason);
  }

  async #copyVersion(
    subject: string,
    version: number,
    deleted: boolean,
    { mustRead = false, depth = 0 },
  ): Promise<void> {
    if (subject.startsWith(':.')) throw invalid('it is in another context, which has its own ids');
    if (depth > SCHEMA_LIMITS.references) throw invalid('its references are circular or too deep');
    const catalog = this.#registry.knownCatalog;
    const here = catalog.findVersion(subject, version);
    const isCopied = here && this.#registry.ids.isSameAt(here.id, this.#name) && (here.deleted ?? false) === deleted;
    if (isCopied && !mustRead) return;
    const found = await this.#source.get(`${versionsPath(subject)}/${version}?deleted=true`);
    const body = withoutMetadata(found);
    const imported = found === undefined ? undefined : importIn(checkSchemaBody(body));
    if (imported === undefined) throw invalid(`the source has no id for version ${version} of ${subject}`);
    await this.#compareWith(imported.id, found);
    if (isCopied && imported.id === here.id && this.#registry.ids.isSameAt(here.id, this.#name)) return;
    const schema = schemaIn(checkSchemaBody(body));
    for (const one of schema.references) {
      const isDeleted = catalog.findVersion(one.subject, one.version)?.deleted ?? false;
      await this.#copyVersion(one.subject, one.version, isDeleted, { depth: depth + 1 });
    }
    await this.#registry.import(subject, schema, { ...imported, version, deleted, source: this.#name });
  }

  async #compareWith(id: number, found: unknown): Promise<void> {
    const stored = this.#registry.knownCatalog.find(id);
    if (stored === undefined || found === undefined) return;
    const { schema, references } = Object(found);
    const isUnchanged = schema === stored.schema && isDeepStrictEqual(references ?? [], stored.references);
    if (isUnchanged && this.#registry.ids.isSameAt(id, this.#name)) return;
    const isSame = await this.#equals(stored, found, new Set()).catch((error: unknown) => {
      if (isRefusal(error)) return false;
      throw error;
    });
    await this.#registry.setSameAt(stored, this.#name, isSame);
  }

  /** Follows the references too, because a subject's version may be another schema on each side. */
  async #equals(stored: StoredSchema, found: unknown, visited: Set<string>): Promise<boolean> {
    if ((await this.#registry.normalOf(schemaIn(checkSchemaBody(withoutMetadata(found))))) !== stored.normal)
      return false;
    const catalog = this.#registry.knownCatalog;
    for (const { subject, version } of stored.references) {
      const path = `${versionsPath(subject)}/${version}?deleted=true`;
      if (visited.has(path)) continue;
      const ours = catalog.schema(catalog.version(subject, version, { deleted: true }).id);
      if (!(await this.#equals(ours, await this.#source.get(path), visited.add(path)))) return false;
    }
    return true;
  }

  /** A default rule that is already set stays, because several sources could disagree about it. */
  async #copyRule(subject: string | undefined): Promise<void> {
    const catalog = this.#registry.knownCatalog;
    const own = catalog.ownSettings(subject).compatibility;
    if (subject === undefined ? own !== undefined : !catalog.has(subject) || this.refused.has(subject)) return;
    const config = await this.#source.get(subject === undefined ? '/config' : `/config/${encodeURIComponent(subject)}`);
    const rule = COMPATIBILITIES.find((one) => one === Object(config).compatibilityLevel);
    if (rule !== own && catalog.registryMode(subject) === 'IMPORT')
      await this.#registry.setCompatibility(subject, rule);
  }
}

function versionsPath(subject: string): string {
  return `/subjects/${encodeURIComponent(subject)}/versions`;
}

/** Metadata does not change how records are read, unlike a rule set, which `schemaIn` refuses. */
function withoutMetadata(found: unknown): object {
  return Object.assign({}, found, { metadata: null });
}

function isRefusal(error: unknown): error is RobustError {
  return error instanceof RobustError && REFUSALS.includes(error.code);
}

function invalid(why: string): RobustError {
  return new RobustError('SCHEMA_INVALID', why);
}

function isString(item: unknown): item is string {
  return typeof item === 'string';
}

function isNumber(item: unknown): item is number {
  return typeof item === 'number';
}
