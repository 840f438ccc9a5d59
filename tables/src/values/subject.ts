/** What the main thread looks up in the registry for the encoder's thread. */

import type { Source, SubjectVersion } from '@robustmq/broker-common/internal/schema-parsers';
import {
  countLostSchemas,
  type SchemaRow,
  type Schemas,
  subjectOf,
  tableSubjectOf,
} from '@robustmq/broker-common/internal/schemas';
import type { Topic } from '@robustmq/core';

export type ValueVersion = SubjectVersion & {
  readonly guid: string;
  readonly importedGuid?: string | undefined;
  readonly key?: number | undefined;
  readonly type: Source['type'];
  readonly characters: number;
  /** In a record that a mirror copied, the same id may stand for another schema. */
  readonly isLocalId?: boolean;
};

export interface ValueSubject {
  readonly name: string;
  /** Whether the topic rejects values that do not match. Otherwise, no version is ever in force. */
  readonly isChecked: boolean;
  readonly framing: Topic['settings']['schemaFraming'];
  /** In ascending order, including soft-deleted versions. */
  readonly versions: readonly ValueVersion[];
  /** How many versions were permanently deleted. */
  readonly erased: number;
  /** How many schemas have accepted plain values of the topic, but are not in this subject. */
  readonly lostSchemas: number;
  /** Set once a mirror is promoted. By shard: where the copied records end. */
  readonly copiedEnds?: readonly number[] | undefined;
}

export interface FoundSubject {
  readonly subject: ValueSubject;
  /** Undefined if the schema, or one that it refers to, has been permanently deleted. */
  sourceOf(id: number): Source | undefined;
}

/**
 * Waits until the registry has caught up, so it knows the schema of every record that was read before the call.
 * @returns undefined if the table has no schema
 * @throws META_UNAVAILABLE, CLOSED; for mirrored records also SCHEMA_ID_AMBIGUOUS, SOURCE_UNAVAILABLE
 */
export async function lookUpSubject(
  schemas: Pick<Schemas, 'registry'>,
  topic: Topic,
): Promise<FoundSubject | undefined> {
  const name = tableSubjectOf(topic);
  if (name === undefined) return undefined;
  const registry = await schemas.registry();
  if (topic.mirror !== undefined) await registry.ids.sources?.copy({ subject: name, source: topic.mirror.source });
  const catalog = await registry.catalog();
  const all = catalog.has(name, { deleted: true }) ? catalog.versions(name, { deleted: true }) : [];
  const source = (topic.mirror ?? topic.promoted)?.source;
  if (source !== undefined) for (const { id } of all) await registry.ids.check(id, topic, false);
  const versions = all.map((version) => {
    const { guid, importedGuid, key, type }: SchemaRow = catalog.schema(version.id);
    const isLocalId = source !== undefined && !registry.ids.isConfirmed(version.id, source);
    return { ...version, guid, importedGuid, key, type, characters: catalog.sizeOf(version.id), isLocalId };
  });
  return {
    subject: {
      name,
      isChecked: subjectOf(topic, 'value') !== undefined,
      framing: topic.settings.schemaFraming,
      versions,
      copiedEnds: topic.promoted?.ends,
      erased: catalog.erasedVersions(name),
      lostSchemas: countLostSchemas(
        topic,
        versions.map(({ guid }) => guid),
      ),
    },
    sourceOf(id) {
      try {
        return catalog.sourceOf(catalog.schema(id));
      } catch {
        return undefined;
      }
    },
  };
}
