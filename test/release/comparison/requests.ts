/** Sends a good request and several bad ones to each route. */
import { Attempt } from '../../clients/access/attempt.ts';
import { http } from '../../clients/access/http.ts';
import { route } from '../../clients/access/http-client.ts';
import { Refused } from '../../clients/access/row.ts';
import type { Answer } from './facts.ts';
import { NOBODY, type Stage } from './stage.ts';

const REQUEST_TIMEOUT_MS = 60_000;
const request = (way: string, options = {}) => route(way, [], options);
const get = (path: string, params?: unknown) => request(`GET ${path}`, { params });
const records = [{ value: 'a record' }];

/** For the routes that the access table exempts, only streams from, or sends only failing requests to. */
const MORE_ROWS = [
  ...Object.values(http.exempt)
    .flat()
    .flatMap((way) => (way.includes('{') ? [] : request(way))),
  get('/dashboard/{file}', 'app.ts'),
  get('/iceberg/v1/namespaces/{namespace}', 'topics'),
  get('/iceberg/v1/namespaces/{namespace}/tables/{table}, with rows', ['topics', 'rows']),
  get('/api/health/checks/port-listener/{port}', (a) => a.site.ports.amqp),
  get('/api/health/checks/protocol-listener/{protocol}', 'amqp'),
  get('/api/health/checks/certificate-expiration/{within}/{unit}', [1, 'days']),
  get('/api/v1/events'),
  get('/api/v1/sessions/{id}, that exists', 'device'),
  get('/api/v1/groups/{name}, with a member', 'readers'),
  get('/api/v1/tables/{name}, with rows', 'rows'),
  ...['archived', 'cold', 'rows', 'far-3'].flatMap((topic) =>
    ['', '/layout', '/cost'].map((path) => get(`/api/v1/topics/{name}${path}, of ${topic}`, topic)),
  ),
  request('POST /api/v1/topics/{name}/later', { params: 't-sink', body: { delay: '1d', records } }),
  request('POST /api/v1/queues/{name}/receive', {
    prepare: (a) => a.createQueue(),
    params: (a) => a.group,
    body: { topic: 't-shared', waitMs: 15_000 },
  }),
  request('POST /api/v1/snapshots, named', { body: { name: 'by-request' } }),
  request('POST /api/v1/added-engines, valid', {
    body: { name: 'added', use: 's3', settings: { bucket: 'bucket', prefix: 'added/' } },
  }),
  request('PATCH /api/v1/added-engines/{name}, valid', {
    params: 'added',
    body: { settings: { storageClass: 'STANDARD_IA' } },
  }),
  request('PUT /api/v1/default-engine, valid', { body: {} }),
  request('DELETE /api/v1/added-engines/{name}, valid', { params: 'added' }),
  request('POST /api/v1/mirror/topics/{name}/verify, mirrored', { params: 'far-2' }),
  request('POST /api/v1/mirror/topics/{name}/resume, mirrored', { params: 'far-2' }),
  ...['verify', 'promote/check', 'promote'].map((path) =>
    request(`POST /api/v1/mirror/${path}, mirrored`, { body: { topics: ['far-2'] } }),
  ),
  request('POST /api/v1/mirror/topics/{name}/copy-late, promoted', { params: 'far-2' }),
  request('POST /api/v1/cluster/leader, to a member', { body: { to: 2 } }),
  get('/metrics, after all requests'),
];

/** Sends the requests whose routes the release has. */
export async function sendRequests(stage: Stage, surface: ReadonlySet<string>): Promise<Answer[]> {
  const answers: Answer[] = [];
  const tried = new Set<string>();
  for (const row of [...http.rows.filter(({ use }) => use), ...MORE_ROWS]) {
    const template = row.way.split(',')[0];
    const way = `route ${template.replace(/\{\w+\}/g, '{}')}`;
    if (!surface.has(way)) continue;
    const attempt = new Attempt(stage.site, NOBODY);
    const ask = async (method: string, path: string, json?: object): Promise<string> => {
      const body = json && JSON.stringify(json);
      const keep = async (how: string, sent: Sent): Promise<void> => {
        answers.push({ way, label: `${row.way}${how}`, ...(await send(stage, { method, path, body, ...sent })) });
      };
      // first, because the good request may delete what it names
      if (!tried.has(way)) {
        await keep(' [no permission]', { login: NOBODY });
        if (template.includes('{'))
          await keep(' [unknown name]', { path: withUnknownName(template, path, attempt.id) });
        if (body !== undefined) await keep(' [not JSON]', { body: '{' });
        if (body !== undefined) await keep(' [wrong types]', { body: JSON.stringify(withWrongTypes(json)) });
      }
      tried.add(way);
      await keep('', {});
      return answers.at(-1).text;
    };
    await row.prepare?.(attempt);
    await row.use(Object.assign(attempt, { client: { ask } })).catch((error: unknown) => {
      // a listing lacks what the row expects; its fields are compared
      if (!(error instanceof Refused)) throw error;
    });
  }
  // last and together, because a node delays its answers after a failed login
  const login = { ...NOBODY, password: 'wrong' };
  const refusals = ['/api/v1/topics', '/api/queues', '/subjects', '/iceberg/v1/config'].map(async (path) => ({
    way: `route GET ${path}`,
    label: `GET ${path} [wrong password]`,
    ...(await send(stage, { method: 'GET', path, login })),
  }));
  return [...answers, ...(await Promise.all(refusals))];
}

interface Sent {
  readonly method?: string;
  readonly path?: string;
  readonly body?: string | undefined;
  readonly login?: typeof NOBODY;
}

async function send({ site }: Stage, { method, path, body, login }: Sent): Promise<Omit<Answer, 'way' | 'label'>> {
  const response = await fetch(`http://127.0.0.1:${site.ports.admin}${path}`, {
    method,
    body,
    redirect: 'manual',
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    headers: {
      ...(body && { 'content-type': 'application/json' }),
      ...(login && { authorization: `Basic ${btoa(`${login.user}:${login.password}`)}` }),
    },
  });
  const contentType = response.headers.get('content-type') ?? undefined;
  const isStream = contentType?.startsWith('text/event-stream');
  return { status: response.status, contentType, text: await (isStream ? firstEvent(response) : response.text()) };
}

async function firstEvent({ body }: Response): Promise<string> {
  let text = '';
  for await (const chunk of body.pipeThrough(new TextDecoderStream())) {
    text += chunk;
    const event = /^data: .*\n/m.exec(text);
    if (event !== null) return event[0];
  }
  return text;
}

/** Replaces the last parameter of the path. */
function withUnknownName(template: string, path: string, id: string): string {
  const at = template.split('/').findLastIndex((part) => part.startsWith('{'));
  const [bare, ...query] = path.split('?');
  return [bare.split('/').with(at, `unknown-${id}`).join('/'), ...query].join('?');
}

function withWrongTypes(json: object): object {
  return Object.fromEntries(
    Object.entries(json).map(([key, value]) => [key, typeof value === 'object' ? 7 : { a: 1 }]),
  );
}
