/** Access test rows for the schema registry. Access rules treat the subject `TOPIC-value` as its topic. */
import { route } from './http-client.ts';

const SCHEMA = { schema: '"string"' };
const SHARED_SUBJECT = 't-shared-value';
const DESCRIBE = ['describe topic'];
const [CONFIG, MODE] = [{ compatibility: 'BACKWARD' }, { mode: 'READWRITE' }];
/** The id and GUID of `SCHEMA`. */
const schemaIds = {};

const subject = (a) => `t-${a.id}-value`;
const createSubject = (a) => a.site.api('POST', `/subjects/${subject(a)}/versions`, SCHEMA);
const hasSubject = (a) => a.exists(`/subjects/${subject(a)}/versions`);
const removal = { prepare: createSubject, effect: async (a) => !(await hasSubject(a)), audit: '-value' };

/** The string `A`, after the header that names its schema. */
function framed(id) {
  const value = Buffer.from([0, 0, 0, 0, 0, 2, 0x41]);
  value.writeUInt32BE(id, 1);
  return value;
}

const settingRows = (path, body, audit) => [
  route(`PUT /${path}`, ['alter-configs cluster'], { body, audit }),
  route(`DELETE /${path}`, ['alter-configs cluster'], { audit: path }),
  route(`GET /${path}/{subject}`, DESCRIBE, { params: SHARED_SUBJECT, query: '?defaultToGlobal=true' }),
  route(`PUT /${path}/{subject}`, ['alter-configs topic'], {
    params: subject,
    body,
    audit,
    effect: (a) => a.exists(`/${path}/${subject(a)}`),
  }),
  route(`DELETE /${path}/{subject}`, ['alter-configs topic'], {
    params: subject,
    audit: '-value',
    prepare: (a) => a.site.api('PUT', `/${path}/${subject(a)}`, body),
    effect: async (a) => !(await a.exists(`/${path}/${subject(a)}`)),
  }),
];

export const registryRows = [
  ...['', '/schema', '/versions', '/subjects'].map((path) =>
    route(`GET /schemas/ids/{id}${path}`, DESCRIBE, { params: () => schemaIds.id }),
  ),
  route('GET /schemas/guids/{id}', DESCRIBE, { params: () => schemaIds.guid }),
  ...['/schemas', '/subjects'].map((path) => route(`GET ${path}`, DESCRIBE, { shows: SHARED_SUBJECT })),
  ...['', '/{version}', '/{version}/schema', '/{version}/referencedby'].map((path) =>
    route(`GET /subjects/{subject}/versions${path}`, DESCRIBE, { params: [SHARED_SUBJECT, 1] }),
  ),
  ...[
    '/subjects/{subject}',
    '/compatibility/subjects/{subject}/versions',
    '/compatibility/subjects/{subject}/versions/{version}',
  ].map((path) => route(`POST ${path}`, DESCRIBE, { params: [SHARED_SUBJECT, 1], body: SCHEMA })),
  route('POST /subjects/{subject}/versions', ['write topic'], {
    params: subject,
    body: SCHEMA,
    effect: hasSubject,
    audit: '-value',
  }),
  route('POST /subjects/{subject}/versions, for a topic that checks its records', ['alter topic'], {
    given: ['write topic'],
    params: subject,
    body: SCHEMA,
    effect: hasSubject,
    audit: '-value',
    prepare: (a) => a.createTopic({ valueSchema: subject(a) }),
  }),
  route("POST /subjects/{subject}/versions, for a topic's table", ['alter topic'], {
    given: ['write topic'],
    params: subject,
    body: SCHEMA,
    effect: hasSubject,
    audit: '-value',
    prepare: (a) => a.createTopic({ table: { to: 'none', schema: subject(a) } }),
  }),
  route('DELETE /subjects/{subject}', ['delete topic'], { ...removal, params: subject }),
  route('DELETE /subjects/{subject}/versions/{version}', ['delete topic'], {
    ...removal,
    params: (a) => [subject(a), 1],
  }),
  route('GET /api/v1/subjects', DESCRIBE, { query: `?search=${SHARED_SUBJECT}`, shows: SHARED_SUBJECT }),
  route('GET /api/v1/subjects/{name}', DESCRIBE, { params: SHARED_SUBJECT }),
  route('POST /api/v1/decode', DESCRIBE, {
    body: () => ({ valueBase64: framed(schemaIds.id).toString('base64') }),
    shows: '"json"',
  }),
  route('GET /config', ['describe-configs cluster']),
  ...settingRows('config', CONFIG, 'BACKWARD'),
  ...settingRows('mode', MODE, 'READWRITE'),
];

export async function prepareRegistry(site) {
  const answer = await fetch(`http://127.0.0.1:${site.ports.admin}/subjects/${SHARED_SUBJECT}/versions`, {
    method: 'POST',
    body: JSON.stringify(SCHEMA),
    headers: { 'confluent-accept-unknown-properties': 'true' },
  });
  Object.assign(schemaIds, await answer.json());
}
