import type { SchemaClient } from '@robustmq/core';
import { JobFailed } from '@robustmq/core/internal/runtime';
import { digestOf } from '../access/rows.ts';
import { type SchemaCatalog, type Scope, versionsIn } from './catalog.ts';
import { schemaInvalid } from './errors.ts';
import { guidOf } from './framing.ts';
import { isSerialized } from './protobuf/is-serialized.ts';
import {
  type Compatibility,
  SCHEMA_LIMITS,
  type Schema,
  type SchemaReference,
  type StoredSchema,
  type SubjectVersion,
} from './schema.ts';
import type { Keyed, SchemaThread } from './thread.ts';

export interface CandidateContext {
  readonly catalog: SchemaCatalog;
  readonly thread: SchemaThread;
  readonly client: SchemaClient | undefined;
  /** The versions that it may reference. */
  readonly scope?: Scope;
}

/** The last worker key given to a schema that has no id yet. These keys are negative, so they never clash with ids. */
let lastKey = 0;

/** A schema that a client has sent, validated but not yet registered. */
export class Candidate {
  readonly content: Omit<StoredSchema, 'id'>;
  readonly #keyed: Keyed;
  /** The schema ids of the versions that it references. */
  readonly #referencedIds: readonly (number | undefined)[];
  readonly #catalog: SchemaCatalog;
  readonly #context: CandidateContext;

  private constructor(
    content: Omit<StoredSchema, 'id'>,
    keyed: Keyed,
    referencedIds: readonly (number | undefined)[],
    context: CandidateContext,
  ) {
    this.content = content;
    this.#keyed = keyed;
    this.#referencedIds = referencedIds;
    this.#catalog = context.catalog;
    this.#context = context;
  }

  /** @throws SCHEMA_INVALID, TIMEOUT */
  static async of(given: Schema, context: CandidateContext): Promise<Candidate> {
    const { catalog, thread, client } = context;
    const { type, schema } = given;
    if (schema.trim() === '') throw schemaInvalid('it is empty');
    if (Buffer.byteLength(JSON.stringify([schema, given.references])) > SCHEMA_LIMITS.schemaBytes)
      throw schemaInvalid(`it has more than ${SCHEMA_LIMITS.schemaBytes} bytes; split it with references`);
    const references = given.references.map((reference) => resolveReference(reference, context));
    const source = catalog.sourceOf({ type, schema, references });
    const referencedIds = references.map((reference) => referencedId(reference, context));
    const keyed = { key: --lastKey, source: () => source };
    const forms = await thread
      .run({ kind: 'forms', key: keyed.key }, [keyed], SCHEMA_LIMITS.compileMs, client)
      .catch((error) => {
        throw error instanceof JobFailed ? schemaInvalid(error.message) : error;
      });
    const named = references.map(({ name, subject, version }) => JSON.stringify([name, subject, version])).toSorted();
    const guid = guidOf(digestOf([type, forms.exact, ...named].join()));
    const normal = digestOf([type, forms.normal, ...named].join());
    return new Candidate({ type, schema, references, guid, normal }, keyed, referencedIds, context);
  }

  /** Whether the referenced versions are still those that it was compiled with. */
  get isCurrent(): boolean {
    return this.content.references.every((one, at) => referencedId(one, this.#context) === this.#referencedIds[at]);
  }

  /**
   * Finds the version that equals this schema. With `normalize`, a version that differs only in formatting also
   * matches.
   */
  findEqualVersion(versions: readonly SubjectVersion[], normalize: boolean): SubjectVersion | undefined {
    const { type, schema, guid, normal } = this.content;
    const isEquivalent = (other: StoredSchema): boolean =>
      other.normal === normal &&
      // a Protobuf descriptor and a .proto text can be compared only in normalized form
      (normalize || (type === 'PROTOBUF' && isSerialized(schema) !== isSerialized(other.schema)));
    return (
      versions.findLast(({ id }) => this.#catalog.find(id)?.guid === guid) ??
      versions.findLast(({ id }) => isEquivalent(this.#catalog.schema(id)))
    );
  }

  /**
   * Checks compatibility with all versions under a transitive rule, and otherwise only with the latest. Returns the
   * conflicts with the newest version that has any.
   */
  async conflicts(versions: readonly SubjectVersion[], rule: Compatibility): Promise<string[]> {
    if (rule === 'NONE') return [];
    const live = versionsIn({ name: '', versions });
    for (const { version, id } of rule.endsWith('_TRANSITIVE') ? live.toReversed() : live.slice(-1)) {
      const stored = this.#catalog.find(id);
      // this version was deleted while a later one was being compared
      if (stored === undefined) continue;
      if (stored.type !== this.content.type) return [`version ${version} is ${stored.type}, not ${this.content.type}`];
      const old = this.#catalog.keyed(stored);
      const backward = rule.startsWith('FORWARD') ? [] : await this.#compare(this.#keyed, old);
      const forward = rule.startsWith('BACKWARD') ? [] : await this.#compare(old, this.#keyed);
      if (backward.length + forward.length > 0)
        return [
          ...backward.map((why) => `the new schema can't read version ${version}: ${why}`),
          ...forward.map((why) => `version ${version} can't read the new schema: ${why}`),
        ];
    }
    return [];
  }

  #compare(reader: Keyed, writer: Keyed): Promise<readonly string[]> {
    const { thread, client } = this.#context;
    return thread
      .run(
        { kind: 'conflicts', reader: reader.key, writer: writer.key },
        [reader, writer],
        SCHEMA_LIMITS.compileMs,
        client,
      )
      .catch((error) => {
        if (error instanceof JobFailed) return [`the two can't be compared: ${error.message}`];
        throw error;
      });
  }
}

function referencedId({ subject, version }: SchemaReference, { catalog, scope }: CandidateContext): number | undefined {
  const found = catalog.findVersion(subject, version);
  return found?.deleted && !scope?.deleted ? undefined : found?.id;
}

function resolveReference(
  { name, subject, version }: SchemaReference,
  { catalog, scope }: CandidateContext,
): SchemaReference {
  try {
    return { name, subject, version: catalog.version(subject, version === -1 ? 'latest' : version, scope).version };
  } catch {
    throw schemaInvalid(`it refers to version ${version} of ${subject}, which does not exist`);
  }
}
