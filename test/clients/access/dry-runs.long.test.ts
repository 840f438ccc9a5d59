/** Sends `validateOnly` to every HTTP route that changes something. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { amqp091 } from './amqp-091.ts';
import { Attempt } from './attempt.ts';
import { http } from './http.ts';
import { Site } from './site.ts';

const WITH_DRY_RUN = [
  'POST /api/v1/topics',
  'PATCH /api/v1/topics/{name}',
  'POST /api/v1/groups/{name}/reset',
  'POST /api/v1/retained/delete',
  'POST /api/v1/access/import',
  'POST /api/v1/backlogs/purge',
];
/** The site has no snapshots. `server/test/features/snapshots/topic-restore.long.test.ts` has the dry run. */
const RESTORE = 'POST /api/v1/topic-restores';
const READ_ONLY =
  /^GET |^POST \/(compatibility\/|iceberg\/|subjects\/\{subject\}$|api\/v1\/(decode|.*\/effects$|mirror\/(.*verify|promote\/check)$))/;
const routeOf = ({ way }) => way.split(',')[0];
const site = new Site();

beforeAll(async () => {
  await site.start();
  await Promise.all([http, amqp091].map((protocol) => protocol.prepare(site)));
  await site.api('PUT', 'users/careful', { role: 'admin', password: 'pencil' });
  await site.api('PUT', 'users/stranger', { role: 'none', password: 'pencil' });
}, 240_000);

afterAll(() => site.stop());

async function send(method, path, json, { type = 'application/json', user = 'careful' } = {}) {
  const headers = { authorization: `Basic ${btoa(`${user}:pencil`)}`, ...(json && type && { 'content-type': type }) };
  const body = json && Buffer.from(JSON.stringify(json));
  const response = await fetch(`http://127.0.0.1:${site.ports.admin}${path}`, { method, headers, body });
  return `${response.status} ${await response.text()}`;
}

async function auditedChanges() {
  await site.waitUntilApplied();
  return (await site.auditLines()).filter(({ user }) => user === 'careful').map(({ about }) => about);
}

/** The first request that the row would send. */
function requestOf(row, attempt) {
  return new Promise((resolve, reject) => {
    attempt.client = { ask: (...request) => new Promise(() => resolve(request)) };
    Promise.resolve((row.use ?? row.start)(attempt)).catch(reject);
  });
}

test('every changing route honors validateOnly or refuses it, and nothing changes', async () => {
  for (const route of (await http.registered(site)).filter((one) => !READ_ONLY.test(one))) {
    const row = http.rows.find((one) => routeOf(one) === route);
    const attempt = new Attempt(site, { user: 'careful' });
    await row.prepare?.(attempt);
    const [method, path, body] = await requestOf(row, attempt);
    const refusal = /^400 .*validateOnly/;
    const withValue = (validateOnly, options) => send(method, path, { ...body, validateOnly }, options);
    for (const value of [true, 'true'])
      expect(await withValue(value), route).toMatch(
        route === RESTORE ? /^400 .*snapshots/ : WITH_DRY_RUN.includes(route) ? /^200 / : refusal,
      );
    for (const value of ['please', {}]) expect(await withValue(value), route).toMatch(refusal);
    for (const query of ['validateOnly', 'validateOnly=true', 'validate_only=1', 'dryRun=All'])
      expect(await send(method, `${path}${path.includes('?') ? '&' : '?'}${query}`, body), route).toMatch(refusal);
    expect(await send(method, path, { ...body, dryRun: true }), route).toMatch(/^400 /);
    for (const type of ['text/plain', 'application/x-www-form-urlencoded', ''])
      expect(await withValue(true, { type }), `${route} as ${type}`).toMatch(/^(400|415) /);
    expect(await row.effect?.(attempt), `the effect of ${route}`).toBeFalsy();
  }
  expect(await auditedChanges()).toEqual([]);
}, 240_000);

test.each([
  ['DELETE', '/api/v1/topics/t-shared'],
  ['PATCH', '/api/v1/topics/t-shared'],
  ['POST', '/api/v1/topics/t-shared/records'],
  ['PUT', '/api/v1/users/careful'],
  ['POST', '/api/v1/rules'],
  ['POST', '/subjects/t-shared-value/versions'],
])('%s %s checks the permission before the body', async (method, path) => {
  expect(await send(method, path, { validateOnly: {} }, { user: 'stranger' })).toMatch(/^403 /);
});

test('harmless extra fields are accepted, and the change is audited', async () => {
  await site.createTopic('t-unused');
  const body = { validateOnly: false, reason: 'unused' };
  expect(await send('DELETE', '/api/v1/topics/t-unused?validateOnly=false', body)).toBe('204 ');
  expect(await auditedChanges()).toEqual([expect.stringContaining('DELETE /api/v1/topics/t-unused')]);
  const lookup = { schema: '"string"', validateOnly: true };
  expect(await send('POST', '/compatibility/subjects/t-unused-value/versions', lookup)).toMatch(/^200 /);
});
