import { CONFIG_BODY, MODE_BODY, SCHEMA_BODY } from './schema-json.ts';

const PARAMETERS = {
  deleted: 'true: include soft-deleted items',
  deletedOnly: 'true: only soft-deleted items',
  permanent: 'true: delete permanently; requires a soft delete first',
  format: 'serialized: Protobuf as a descriptor in base64',
  normalize: 'true: schemas that differ only in formatting are the same version',
  verbose: 'true: include the reasons',
  latestOnly: 'true: only the latest version of each subject',
  defaultToGlobal: 'true: return the global setting if the subject has none',
  subjectPrefix: 'Prefix of the subject names',
  offset: 'Number of items to skip',
  limit: 'Maximum number of items',
};

const ERROR = {
  type: 'object',
  required: ['error_code', 'message'],
  properties: { error_code: { type: 'integer' }, message: { type: 'string' } },
};

/** The schema registry's part of the OpenAPI document. */
export function schemaPaths(): object {
  const paged = ['deleted', 'offset', 'limit'] as const;
  const setting = (what: string, body: object, ...query: Parameter[]): object => ({
    get: operation(`The ${what}`, query),
    put: operation(`Sets the ${what}`, [], body),
    delete: operation(`Resets the ${what}`),
  });
  const paths = {
    '/schemas': { get: operation('Versions of all subjects', ['subjectPrefix', 'latestOnly', ...paged]) },
    '/schemas/types': { get: operation('Supported schema types') },
    '/schemas/ids/{id}': { get: operation('A schema by its id', ['format']) },
    '/schemas/guids/{id}': { get: operation('A schema by its guid', ['format']) },
    '/schemas/ids/{id}/schema': { get: operation('The text of a schema', ['format']) },
    '/schemas/ids/{id}/subjects': { get: operation('Subjects that contain this schema', paged) },
    '/schemas/ids/{id}/versions': { get: operation('Subject versions that use this schema', paged) },
    '/subjects': { get: operation('Subject names', ['subjectPrefix', 'deletedOnly', ...paged]) },
    '/subjects/{subject}': {
      post: operation('Looks up the version of this schema', ['deleted', 'format'], SCHEMA_BODY),
      delete: operation('Deletes all versions of a subject', ['permanent']),
    },
    '/subjects/{subject}/versions': {
      get: operation('Version numbers', ['deletedOnly', ...paged]),
      post: operation('Registers a schema, if it is compatible, and returns its id', ['normalize'], SCHEMA_BODY),
    },
    '/subjects/{subject}/versions/{version}': {
      get: operation('One version, by number or latest', ['deleted', 'format']),
      delete: operation('Deletes one version', ['permanent']),
    },
    '/subjects/{subject}/versions/{version}/schema': { get: operation('The text of a version', ['deleted', 'format']) },
    '/subjects/{subject}/versions/{version}/referencedby': {
      get: operation('Ids of the schemas that refer to this version', ['offset', 'limit']),
    },
    '/compatibility/subjects/{subject}/versions': {
      post: operation('Whether the schema could be the next version', ['verbose'], SCHEMA_BODY),
    },
    '/compatibility/subjects/{subject}/versions/{version}': {
      post: operation('Whether the schema is compatible with this version', ['verbose'], SCHEMA_BODY),
    },
    '/config': setting('default compatibility level', CONFIG_BODY),
    '/config/{subject}': setting('compatibility level of a subject', CONFIG_BODY, 'defaultToGlobal'),
    '/mode': setting('default mode', MODE_BODY),
    '/mode/{subject}': setting('mode of a subject', MODE_BODY, 'defaultToGlobal'),
    '/contexts': { get: operation('The default context, which is the only one') },
    '/v1/metadata/id': { get: operation('The id of the cluster') },
  };
  return Object.fromEntries(
    Object.entries(paths).map(([path, methods]) => {
      const names = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name);
      const parameters = names.map((name) => ({ name, in: 'path', required: true, schema: { type: 'string' } }));
      return [path, { ...(names.length > 0 && { parameters }), ...methods }];
    }),
  );
}

type Parameter = keyof typeof PARAMETERS;

function operation(summary: string, query: readonly Parameter[] = [], body?: object): object {
  return {
    summary,
    tags: ['schema registry'],
    parameters: query.map((name) => ({ name, in: 'query', description: PARAMETERS[name], schema: { type: 'string' } })),
    ...(body && { requestBody: { required: true, content: { 'application/json': { schema: body } } } }),
    responses: {
      200: { description: "same response as Confluent's Schema Registry" },
      default: { description: 'error', content: { 'application/json': { schema: ERROR } } },
    },
  };
}
