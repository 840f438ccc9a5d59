import type { RequestChecks } from '../../admin/check-requests.ts';
import { jsonContent, type RouteDescription, type RouteOptions } from '../../admin/openapi.ts';

const PARAMETERS = {
  deleted: 'true: include soft-deleted items',
  deletedOnly: 'true: only soft-deleted items',
  permanent: 'true: delete permanently; requires a soft delete first',
  format: 'serialized: Protobuf as a descriptor in base64',
  normalize: 'true: schemas that differ only in formatting are the same version',
  force: 'true: begin IMPORT mode although schemas exist',
  verbose: 'true: include the reasons',
  latestOnly: 'true: only the latest version of each subject',
  defaultToGlobal: 'true: return the global setting if the subject has none',
  subject: "TOPIC-key or TOPIC-value: the topic that is read, in case a mirror's source also uses the id",
  subjectPrefix: 'Prefix of the subject names',
  offset: 'Number of items to skip',
  limit: 'Maximum number of items',
};

const ERROR_SCHEMA = {
  type: 'object',
  required: ['error_code', 'message'],
  properties: { error_code: { type: 'integer' }, message: { type: 'string' } },
};

type Parameter = keyof typeof PARAMETERS;

interface RegistryRouteDescription extends RequestChecks, Pick<RouteDescription, 'summary' | 'config'> {
  readonly query?: readonly Parameter[];
}

/** The query parameters of a listing. */
export const PAGING_PARAMETERS: readonly Parameter[] = ['deleted', 'offset', 'limit'];

/** Like `documented`, for the schema registry, whose parameters, responses and errors are Confluent's. */
export function registryRoute({ summary, query = [], config, ...checks }: RegistryRouteDescription): RouteOptions {
  const { body } = checks;
  const operation = {
    summary,
    tags: ['schema registry'],
    parameters: query.map((name) => ({ name, in: 'query', description: PARAMETERS[name], schema: { type: 'string' } })),
    ...(body && { requestBody: { required: true, content: jsonContent(body) } }),
    responses: {
      200: { description: "same response as Confluent's Schema Registry" },
      default: { description: 'error', content: jsonContent(ERROR_SCHEMA) },
    },
  };
  return { config: { ...config, operation, checks } };
}
