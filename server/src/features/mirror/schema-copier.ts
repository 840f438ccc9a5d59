import { isDeepStrictEqual } from 'node:util';
import { SCHEMA_LIMITS } from '@robustmq/broker-common/internal/schema-parsers';
import { COMPATIBILITIES, type SchemaRegistry, type StoredSchema } from '@robustmq/broker-common/internal/schemas';
import { RobustError } from '@robustmq/core';
import { checkSchemaBody, importIn, schemaIn } from '../schemas/schema-json.ts';
import { incompleteListing, type SourceRegistry } from './source-registry.ts';

/** Errors that concern one version, and that a retry would repeat. */
const REFUSALS = ['SCHEMA_IMPORT_REFUSED', 'SCHEMA_INVALID', 'SCHEMA_LIMIT', 'SUBJECT_INVALID', 'REQUEST_INVALID'];
const VERSIONS_PER_PAGE = 1000;
/** Each costs a timeout, so a pass ends after this many. */
const MAX_UNANSWERED = 4;

/** The result of a pass over the source's registry. The maps are by subject. */
export interface Outcome {
  /** Why one of its versions is not here. */
  readonly refused: Map<string, string>;
  readonly failed: Map<string, unknown>;
  /** The subjects whose compatibility rule differs, and may not be set here. */
  readonly otherRules: string[];
  skippedRules: number;
  /** Why some subjects were not reached. */
  error?: unknown;
}

interface ListedVersion {
  readonly subject: string;
  readonly version: number;
  readonly id?: unknown;
}

/** Copies subjects in import mode, and only compares them in any other. Any number of nodes can do so at once. */
export class SchemaCopier {
  readonly #source: SourceRegistry;
  readonly #registry: SchemaRegistry;
  readonly #name: string;
  readonly #isLate: boolean;

  /** @param isLate it adds the ids that cannot be imported as soft-deleted versions, which only readers use */
  constructor(name: string, source: SourceRegistry, registry: SchemaRegistry, isLate = false) {
    this.#isLate = isLate;
    this.#name = name;
    this.#source = source;
    this.#registry = registry;
  }

  /**
   * Never rejects.
   * @param named subjects that are asked for even if the source does not list them
   * @param maxRules how many of the other, unchanged subjects have their rule read, which takes a request each
   * @param firstRule how many of them are passed over first
   */
  async copyAll(
    named: readonly string[] = [],
    maxRules: number = Number.POSITIVE_INFINITY,
    firstRule = 0,
  ): Promise<Outcome> {
    const outcome: Outcome = { refused: new Map(), failed: new Map(), otherRules: [], skippedRules: 0 };
    try {
      const catalog = await this.#registry.catalog();
      const listed = await this.#subjects(outcome);
      // not every registry can list all versions
      const unchanged = await this.#unchangedSubjects().catch(() => new Set<string>());
      await this.#copyRule(undefined);
      const [wanted, unlisted] = [new Set(named), new Set<string>()];
      let rules = 0;
      const skipsRule = (): boolean => ++rules <= firstRule || rules > firstRule + maxRules;
      for (const subject of new Set([...named, ...listed]))
        try {
          const { exists, refusal } = unchanged.has(subject) ? { exists: true } : await this.copySubject(subject);
          if (!exists) continue;
          if (!listed.has(subject)) unlisted.add(subject);
          if (refusal !== undefined) outcome.refused.set(subject, refusal);
          else if (unchanged.has(subject) && !wanted.has(subject) && skipsRule()) outcome.skippedRules++;
          else if (catalog.has(subject) && !(await this.#copyRule(subject))) outcome.otherRules.push(subject);
        } catch (error) {
          if (this.#source.unanswered >= MAX_UNANSWERED) throw error;
          // ends the pass if the whole registry is down
          await this.#source.get('/config');
          outcome.failed.set(subject, error);
        }
      // they may be newer than the list
      if (unlisted.size > 0) for (const subject of await this.#subjects(outcome)) unlisted.delete(subject);
      if (unlisted.size > 0) throw incompleteListing();
    } catch (error) {
      outcome.error = error;
    }
    return outcome;
  }

  /** Records whether the source has our schema under this id, if it has the id. Works in any mode. */
  async compare(id: number): Promise<void> {
    await this.#compareWith(id, await this.#source.get(`/schemas/ids/${id}`));
  }

  async copyId(id: number): Promise<void> {
    // Karapace has no /subjects for an id
    const uses = await this.#source.list(`/schemas/ids/${id}/versions?deleted=true`, isVersion);
    for (const subject of new Set(uses.map((one) => one.subject))) await this.copySubject(subject);
  }

  async copySubject(subject: string): Promise<{ readonly exists: boolean; readonly refusal?: string | undefined }> {
    // in this order, a version that is added meanwhile is not taken for a deleted one
    const all = await this.#source.list(`${versionsPath(subject)}?deleted=true`, isNumber);
    if (all.length === 0) return { exists: false };
    const live = new Set(await this.#source.list(versionsPath(subject), isNumber));
    let refusal: string | undefined;
    for (const version of all)
      try {
        // the last version is always read, to notice a subject that was erased and registered again
        await this.#copyVersion(subject, version, !live.has(version), { mustRead: version === all.at(-1) });
      } catch (error) {
        if (!isRefusal(error)) throw error;
        refusal ??= `version ${version}: ${error.message}`;
      }
    return { exists: true, refusal };
  }

  get #isImporting(): boolean {
    return this.#registry.knownCatalog.registryMode() === 'IMPORT';
  }

  async #subjects(outcome: Outcome): Promise<Set<string>> {
    const subjects = new Set<string>();
    try {
      for await (const page of this.#source.pages('/subjects?deleted=true', isString))
        for (const subject of page) subjects.add(subject);
    } catch (error) {
      if (subjects.size === 0) throw error;
      outcome.error = error;
    }
    return subjects;
  }

  /** The subjects of which we have every version, found with a few requests for all of them. */
  async #unchangedSubjects(): Promise<Set<string>> {
    const path = `/schemas?limit=${VERSIONS_PER_PAGE}`;
    const live = new Set<string>();
    for await (const page of this.#source.pages(path, isVersion))
      for (const { subject, version } of page) live.add(`${version} ${subject}`);
    const isUnchanged = new Map<string, boolean>();
    for await (const page of this.#source.pages(`${path}&deleted=true`, isVersion))
      for (const found of page) {
        const { subject, version, id } = found;
        const here = this.#copiedId(subject, version, !live.has(`${version} ${subject}`));
        const stored = here !== undefined && here === id ? this.#registry.knownCatalog.find(here) : undefined;
        const isSame = stored !== undefined && (hasTextOf(stored, found) || (await this.#isSame(stored, found)));
        isUnchanged.set(subject, isSame && isUnchanged.get(subject) !== false);
      }
    return new Set([...isUnchanged].flatMap(([subject, isSame]) => (isSame ? subject : [])));
  }

  /** The version's id, if it is here in this state and the source is known to have the same schema under that id. */
  #copiedId(subject: string, version: number, deleted: boolean): number | undefined {
    const here = this.#registry.knownCatalog.findVersion(subject, version);
    const isCopied = here && this.#registry.ids.isSameAt(here.id, this.#name) && (here.deleted ?? false) === deleted;
    return isCopied ? here.id : undefined;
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
    if (!mustRead && this.#copiedId(subject, version, deleted) !== undefined) return;
    const found = await this.#source.get(`${versionsPath(subject)}/${version}?deleted=true`);
    const body = withoutMetadata(found);
    const imported = found === undefined ? undefined : importIn(checkSchemaBody(body));
    if (imported === undefined) throw invalid(`the source has no id for version ${version} of ${subject}`);
    await this.#compareWith(imported.id, found);
    if (this.#copiedId(subject, version, deleted) === imported.id) return;
    if (this.#registry.ids.isSameAt(imported.id, this.#name) === false)
      throw invalid(`the id ${imported.id} belongs to another schema here`);
    const isTaken = (catalog.findVersion(subject, version)?.id ?? imported.id) !== imported.id;
    const isLate = this.#isLate && (isTaken || !this.#isImporting);
    if (isLate && isTaken && depth > 0)
      throw invalid(`it refers to version ${version} of ${subject}, which is another schema here`);
    if (isLate && this.#registry.ids.isSameAt(imported.id, this.#name)) return;
    if (!this.#isImporting && !isLate)
      throw invalid('schemas are copied only in import mode: robust-server schema mode --set import');
    const schema = schemaIn(checkSchemaBody(body));
    for (const one of schema.references) {
      const isDeleted = catalog.findVersion(one.subject, one.version)?.deleted ?? false;
      await this.#copyVersion(one.subject, one.version, isDeleted, { depth: depth + 1, mustRead: isLate });
    }
    const place = isLate ? { version: isTaken ? undefined : version, deleted: true, isLate } : { version, deleted };
    await this.#registry.import(subject, schema, { ...imported, ...place, source: this.#name });
  }

  async #compareWith(id: number, found: unknown): Promise<void> {
    const stored = this.#registry.knownCatalog.find(id);
    if (stored === undefined || found === undefined) return;
    if (hasTextOf(stored, found) && this.#registry.ids.isSameAt(id, this.#name)) return;
    await this.#registry.setSameAt(stored, this.#name, await this.#isSame(stored, found));
  }

  #isSame(stored: StoredSchema, found: unknown): Promise<boolean> {
    return this.#equals(stored, found, new Set()).catch((error: unknown) => {
      if (isRefusal(error)) return false;
      throw error;
    });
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

  /**
   * A default rule that is already set stays, because several sources could disagree about it.
   * @returns false if the mode keeps another rule here
   */
  async #copyRule(subject: string | undefined): Promise<boolean> {
    const catalog = this.#registry.knownCatalog;
    const own = catalog.ownSettings(subject).compatibility;
    if (subject === undefined && own !== undefined) return true;
    const config = await this.#source.get(subject === undefined ? '/config' : `/config/${encodeURIComponent(subject)}`);
    const rule = COMPATIBILITIES.find((one) => one === Object(config).compatibilityLevel);
    if (rule === own) return true;
    if (!this.#isImporting || catalog.registryMode(subject) !== 'IMPORT') return false;
    await this.#registry.setCompatibility(subject, rule);
    return true;
  }
}

function hasTextOf(stored: StoredSchema, found: unknown): boolean {
  const { schema, references } = Object(found);
  return schema === stored.schema && isDeepStrictEqual(references ?? [], stored.references);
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

function isVersion(item: unknown): item is ListedVersion {
  return isString(Object(item).subject) && isNumber(Object(item).version);
}

function isString(item: unknown): item is string {
  return typeof item === 'string';
}

function isNumber(item: unknown): item is number {
  return typeof item === 'number';
}
