/** Access test rows for Iceberg tables and their catalog. A table has the permissions of its topic's name. */
import { eventually } from '../../support/wait.ts';
import { route } from './http-client.ts';
import { createTopic, isCreated } from './row.ts';

const SETTINGS = { table: { to: 'directory' } };
const [ACTIVE, KEPT] = ['t-table', 't-kept-table'];
const [DESCRIBE, READ] = [['describe topic'], ['read topic']];
const CATALOG = '/iceberg/v1/namespaces/{namespace}/tables';
let keptName = '';

const removal = {
  params: (a) => a.topic,
  async prepare(a) {
    await a.createTopic(SETTINGS);
    a.tableId = (await tableOf(a.site, a.topic)).id;
  },
  async effect(a) {
    const { tables } = await a.site.api('GET', `tables?search=${a.topic}`);
    return !tables.some(({ id, state }) => id === a.tableId && state !== 'dropping');
  },
};

export const tableRows = [
  route('POST /api/v1/topics, with a table', READ, {
    given: ['create topic'],
    body: (a) => ({ name: a.newTopic, settings: SETTINGS }),
    effect: isCreated,
    audit: '"table"',
  }),
  route('PATCH /api/v1/topics/{name}, adding a table', READ, {
    given: ['alter topic'],
    prepare: createTopic,
    params: (a) => a.topic,
    body: { settings: SETTINGS },
    effect: (a) => a.shows(`topics/${a.topic}`, '"to":"directory"'),
    audit: '"table"',
  }),
  route('GET /api/v1/tables', DESCRIBE, { query: `?search=${ACTIVE}`, shows: ACTIVE }),
  route('GET /api/v1/tables/{name}', DESCRIBE, { params: ACTIVE }),
  route('DELETE /api/v1/tables/{name}', ['delete topic'], { ...removal, audit: 'DELETE /api/v1/tables/t-' }),
  route('DELETE /api/v1/topics/{name}, with its table', ['delete topic'], {
    ...removal,
    query: '?dropTable=true',
    audit: 'dropTable=true',
  }),
  route(`GET ${CATALOG}`, DESCRIBE, { params: 'topics', shows: ACTIVE }),
  route(`GET ${CATALOG}/{table}`, READ, { given: DESCRIBE, params: ['topics', ACTIVE] }),
  route(`GET ${CATALOG}/{table}, of a deleted topic`, READ, { given: DESCRIBE, params: () => ['topics', keptName] }),
  route(`POST ${CATALOG}/{table}/metrics`, READ, { params: ['topics', ACTIVE], body: {} }),
];

export async function prepareTables(site) {
  for (const topic of [ACTIVE, KEPT]) await site.createTopic(topic, SETTINGS);
  for (const topic of [ACTIVE, KEPT]) await tableOf(site, topic);
  keptName = (await site.api('DELETE', `topics/${KEPT}`)).tables[0].name;
}

/** Waits until the table has files. */
function tableOf(site, topic) {
  const find = async () => (await site.api('GET', `tables?search=${topic}`)).tables[0];
  return eventually(find, (table) => table?.location !== undefined);
}
