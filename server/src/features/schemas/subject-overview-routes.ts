/** What the dashboard shows of the schema registry, which would take many requests in Confluent's API. */

import type { SubjectVersion } from '@robustmq/broker-common/internal/schema-parsers';
import {
  type Compatibility,
  type RegistryMode,
  type SchemaCatalog,
  type SchemaReference,
  type SchemaRegistry,
  Schemas,
  type SchemaType,
  subjectOf,
} from '@robustmq/broker-common/internal/schemas';
import { Pace } from '@robustmq/core/internal/runtime';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { documented } from '../../admin/openapi.ts';
import { parseCount, parseLimit } from '../../admin/query.ts';
import { allowSubject, visibleAmong } from './schema-access.ts';

export interface SubjectSummaryJson {
  readonly name: string;
  /** Of the latest version. */
  readonly type: SchemaType;
  readonly latest: SubjectVersion;
  readonly versionCount: number;
  readonly compatibility: Compatibility;
  /** The first of the topics that use the subject and that the caller may describe. */
  readonly topics: readonly TopicUseJson[];
  readonly topicCount: number;
}

export interface TopicUseJson {
  readonly name: string;
  readonly side: 'key' | 'value';
  /** False if only the subject's name, `TOPIC-key` or `TOPIC-value`, ties it to the topic. */
  readonly isChecked: boolean;
}

export interface SubjectsJson {
  readonly subjects: readonly SubjectSummaryJson[];
  readonly total: number;
}

export interface SubjectJson extends SubjectSummaryJson {
  readonly isCompatibilityInherited: boolean;
  readonly mode: RegistryMode;
  /** A page of the versions, newest first, including soft-deleted ones. */
  readonly versions: readonly SubjectVersion[];
  readonly versionTotal: number;
  readonly shown: SubjectVersion & {
    readonly type: SchemaType;
    readonly schema: string;
    readonly references: readonly SchemaReference[];
    /** The first of the subjects that refer to this version and that the caller may describe. */
    readonly referencedBy: readonly string[];
  };
}

const SUBJECTS = '/api/v1/subjects';
const MAX_PAGE = 100;
const MAX_LISTED = 100;
const SIDES = ['key', 'value'] as const;

type Query<Name extends string> = { Querystring: Partial<Record<Name | 'skip' | 'limit', string>> };

export function subjectOverviewRoutes(app: FastifyInstance, context: AdminContext): void {
  const open = async (): Promise<SchemaRegistry> => context.services.get(Schemas).registry();
  const paging = { skip: 'Number to skip', limit: `1 to ${MAX_PAGE}; 50 by default` };

  app.get<Query<'search'>>(
    SUBJECTS,
    documented({
      summary: 'Subjects of the schema registry, with their latest versions and the topics that use them',
      query: { search: 'Substring of the name', ...paging },
      responses: { 200: 'a page of subjects, and the total count', 400: 'error' },
    }),
    async (request): Promise<SubjectsJson> => {
      allow(request, 'connect');
      const page = pageOf(request.query);
      const part = (request.query.search ?? '').toLowerCase();
      const catalog = await (await open()).catalog();
      const pace = new Pace(context.clock);
      const isWanted = (name: string): boolean => name.toLowerCase().includes(part) && catalog.has(name);
      const found = await visibleAmong(request, catalog.names(), pace, isWanted);
      const uses = await usesOf(request, context, page(found), pace);
      // a subject may have been deleted while the loops above yielded
      const shown = [...uses].filter(([name]) => catalog.has(name));
      return { subjects: shown.map(([name, topics]) => summaryOf(catalog, name, topics)), total: found.length };
    },
  );

  app.get<Query<'version'> & { Params: { name: string } }>(
    `${SUBJECTS}/:name`,
    documented({
      summary: 'One subject with a page of its versions, and the text and references of one version',
      query: { version: 'The latest by default', ...paging },
      responses: { 200: 'the subject', 400: 'error', 404: 'error' },
    }),
    async (request): Promise<SubjectJson> => {
      const { name } = request.params;
      allowSubject(request, 'describe', name);
      const page = pageOf(request.query);
      const which = request.query.version === undefined ? 'latest' : parseCount('version', request.query.version);
      const registry = await open();
      const catalog = await registry.catalog();
      const version = catalog.version(name, which, { deleted: which !== 'latest' || !catalog.has(name) });
      const stored = catalog.schema(version.id);
      const pace = new Pace(context.clock);
      const holders = catalog.referrers(name, [version.version]).flatMap((id) => [...catalog.subjectsWith(id)]);
      const referrers = await visibleAmong(request, [...new Set(holders)].sort(), pace, (one) => catalog.has(one));
      const topics = (await usesOf(request, context, [name], pace)).get(name) ?? [];
      const schema = await registry.render(stored, 'text', request.client);
      const versions = catalog.versions(name, { deleted: true });
      const { type, references } = stored;
      return {
        ...summaryOf(catalog, name, topics),
        isCompatibilityInherited: catalog.ownCompatibility(name) === undefined,
        mode: registry.knownCatalog.registryMode(name),
        versions: page(versions.toReversed()),
        versionTotal: versions.length,
        shown: { ...version, type, schema, references, referencedBy: referrers.slice(0, MAX_LISTED) },
      };
    },
  );
}

/** @throws REQUEST_INVALID */
function pageOf({ skip = '0', limit = '50' }: Query<never>['Querystring']): <T>(all: readonly T[]) => T[] {
  const [from, most] = [parseCount('skip', skip), parseLimit(limit, MAX_PAGE)];
  return (all) => all.slice(from, from + most);
}

/** For each subject, the topics that use it and that the caller may describe. */
async function usesOf(
  request: FastifyRequest,
  context: AdminContext,
  subjects: readonly string[],
  pace: Pace,
): Promise<Map<string, TopicUseJson[]>> {
  const uses = new Map(subjects.map((subject) => [subject, [] as TopicUseJson[]]));
  for (const topic of subjects.length === 0 ? [] : [...context.storage().topics()]) {
    const { name } = topic;
    for (const side of SIDES) {
      const checked = subjectOf(topic, side);
      const list = uses.get(checked ?? `${name}-${side}`);
      if (list !== undefined && mayDo(request, 'describe', { type: 'topic', name }))
        list.push({ name, side, isChecked: checked !== undefined });
    }
    await pace.step();
  }
  return uses;
}

function summaryOf(catalog: SchemaCatalog, name: string, topics: readonly TopicUseJson[]): SubjectSummaryJson {
  const isLive = catalog.has(name);
  const latest = catalog.version(name, 'latest', { deleted: !isLive });
  return {
    name,
    type: catalog.schema(latest.id).type,
    latest,
    versionCount: isLive ? catalog.versions(name).length : 0,
    compatibility: catalog.compatibility(name),
    topics: topics.slice(0, MAX_LISTED),
    topicCount: topics.length,
  };
}
