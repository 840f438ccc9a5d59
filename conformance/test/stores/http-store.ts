/** An object service with paged listings, and a client with the one bug that its settings name. */
import { once } from 'node:events';
import { Agent, createServer, request } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { storeEngine } from './store-engine.ts';

const PAGE = 1000;

export async function objectService() {
  const objects = new Map<string, Buffer>();
  const server = createServer(async (incoming, response) => {
    const body = await buffer(incoming).catch(() => undefined);
    if (body === undefined) return;
    const { key, prefix, offset, length } = Object.fromEntries(new URLSearchParams(incoming.url?.slice(1)));
    if (incoming.method === 'PUT') objects.set(key, body);
    else if (incoming.method === 'DELETE') objects.delete(key);
    else if (prefix !== undefined) {
      const page = [...objects].filter(([name]) => name.startsWith(prefix)).slice(+offset, +offset + PAGE);
      response.write(JSON.stringify(page.map(([key, bytes]) => ({ key, size: bytes.length }))));
    } else if (objects.has(key)) return void response.end(objects.get(key)?.subarray(+offset, +offset + +length));
    else response.statusCode = 404;
    response.end();
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { objects, port: server.address().port, close: () => void server.close() };
}

export default storeEngine('object-store', ({ address, bug }) => {
  const agent = new Agent({ keepAlive: true });
  const retries = bug === 'retries' || bug === 'gives up silently' ? 2 : 0;
  async function send(method, query, body?, left = retries) {
    const sent = request(`http://${address}/?${new URLSearchParams(query)}`, { method, agent }).end(body);
    const [response] = await once(
      sent.on('error', () => {}),
      'response',
    );
    const chunks: Buffer[] = [];
    try {
      for await (const chunk of response) chunks.push(chunk);
    } catch (error) {
      if (bug !== 'accepts half a body') throw error;
    }
    const status = response.statusCode;
    if (status === 200 || bug === `ignores ${status} for ${method}`) return Buffer.concat(chunks);
    if (status === 404 || bug === `takes ${status} for missing`) return undefined;
    if (left > 0) return await send(method, query, body, left - 1);
    if (bug === 'gives up silently') return undefined;
    if (bug === 'ignores a failed second page' && query.offset === PAGE) return '[]';
    throw new Error(`status ${status}`);
  }
  return {
    put: (key, bytes) => send('PUT', { key }, bytes),
    get: (key, range) => send('GET', { key, ...range }),
    delete: (key) => send('DELETE', { key }),
    async *list(prefix) {
      for (let offset = 0, count = PAGE; count === PAGE; offset += PAGE) {
        const page = JSON.parse(await send('GET', { prefix, offset }));
        count = page.length;
        yield* page;
      }
    },
    close: () => agent.destroy(),
  };
});
