import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { mustShow, Refused } from './row.ts';

/** All clients share one agent, because a node accepts only 1,024 connections. Each request carries its own login. */
const agent = new Agent({ keepAlive: true, maxSockets: 700, timeout: 20_000 });

export function connectHttp(ports, login) {
  const auth = login && `${login.user}:${login.password}`;
  /** Resolves when the response headers arrive. */
  const open = async (method, path, json, { status, refusals = [] } = {}) => {
    const body = json && JSON.stringify(json);
    const headers = body && { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) };
    const sent = request({ host: '127.0.0.1', port: ports.admin, method, path, auth, agent, headers }).end(body);
    const [answer] = await once(sent, 'response');
    const { statusCode } = answer;
    if (status === undefined ? statusCode < 300 : statusCode === status) return answer;
    throw new ([401, 403, ...refusals].includes(statusCode) ? Refused : Error)(`${statusCode} ${await text(answer)}`);
  };
  return { open, ask: async (...asked) => text(await open(...asked)), close: () => agent.destroy() };
}

/**
 * Builds an access test row (see `row.ts`) for one HTTP request. `params` fills the path; `params`, `query`, `body` and
 * `shows` may be functions of the attempt. `shows` is text that a listing must contain. For a request that cannot
 * succeed here, `status` is the error expected after the permission check. `refusals` lists additional statuses that
 * count as a refusal.
 */
export function route(way, needs, { params, query = '', body, shows, status, refusals, ...rest } = {}) {
  const [method, template] = way.split(',')[0].split(' ');
  return {
    way,
    needs,
    ...rest,
    async use(attempt) {
      const resolve = (value) => (typeof value === 'function' ? value(attempt) : value);
      const values = [resolve(params)].flat();
      const path = template.replaceAll(/\{\w+\}/g, () => encodeURIComponent(values.shift()));
      const answer = await attempt.client.ask(method, path + resolve(query), resolve(body), { status, refusals });
      if (shows !== undefined) mustShow(answer, resolve(shows));
    },
  };
}
