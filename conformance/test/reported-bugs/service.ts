import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { deserialize, serialize } from 'node:v8';
import type { Change, Condition, Entry } from '@robustmq/engine-key-value';
import type { ObjectEntry } from '@robustmq/engine-objects';
import { SortedMap } from './sorted-map.ts';

export type Page<Item> = { readonly entries: readonly Item[]; readonly next?: string };
type Answer = readonly [status: number, body?: Buffer | string, headers?: OutgoingHttpHeaders];

const PAGE_OBJECTS = 1000;
const PAGE_BYTES = 2 ** 20;
const REPLICAS = 3;
const REPLICA_LAG_MS = 20;
const MISSING: Answer = [404, 'no such key'];

/** Starts a mock object and key-value service, with its data in memory. It is the same for every client and bug. */
export async function startService(): Promise<{ readonly address: string; close(): Promise<void> }> {
  const namespaces = new Map<string | null, Namespace>();
  const server = createServer({ keepAliveTimeout: 0, maxHeaderSize: 2 ** 20 }, (request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk) => chunks.push(chunk));
    request.on('end', () => {
      try {
        const url = new URL(request.url ?? '', 'http://127.0.0.1');
        const name = url.searchParams.get('namespace');
        const namespace = namespaces.get(name) ?? new Namespace();
        namespaces.set(name, namespace);
        const [status, body = '', headers] = namespace.answer(request, url, Buffer.concat(chunks));
        response.writeHead(status, { ...headers, 'content-length': Buffer.byteLength(body) }).end(body);
      } catch (error) {
        response.writeHead(400).end(String(error));
      }
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`, // it listens on TCP
    async close() {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}

class Namespace {
  readonly #values = new SortedMap<Buffer>();
  /** The rest of each unfinished range, so that all its pages come from one snapshot. */
  readonly #cursors = new Map<string, Entry[]>();
  #lastCursor = 0;
  /** The values that recent batches replaced, oldest first. */
  readonly #unreplicated = new Set<Map<string, Buffer | undefined>>();
  #reads = 0;

  answer({ method, headers }: IncomingMessage, url: URL, body: Buffer): Answer {
    const {
      key = '',
      prefix = '',
      token = '',
      gte = '',
      lt = '',
      limit,
      consistent,
    } = Object.fromEntries(url.searchParams);
    switch (`${method} ${url.pathname}`) {
      case 'PUT /object':
      case 'DELETE /object':
        this.#values.set(key, method === 'PUT' ? body : undefined);
        return [204];
      case 'GET /object':
        return this.#download(key, headers.range);
      case 'GET /list':
        return [200, JSON.stringify(this.#list(prefix, token))];
      case 'GET /value':
        return this.#get(key, consistent === 'true');
      case 'GET /range':
        return [200, serialize(this.#page(token || this.#scan(gte, lt, Number(limit))))];
      case 'POST /batch':
        return this.#batch(deserialize(body));
      default:
        return [400];
    }
  }

  #download(key: string, range: string | undefined): Answer {
    const value = this.#values.get(key);
    if (value === undefined) return MISSING;
    if (range === undefined) return [200, value];
    const [first = 0, last = 0] = range.slice('bytes='.length).split('-').map(Number);
    const bytes = value.subarray(first, last + 1);
    if (bytes.length === 0) return [416];
    return [206, bytes, { 'content-range': `bytes ${first}-${first + bytes.length - 1}/${value.length}` }];
  }

  /** An empty page follows each full one, as it can in Azure at a partition boundary. */
  #list(prefix: string, token: string): Page<ObjectEntry> {
    const from = token.slice(token.indexOf(':') + 1) || prefix;
    if (token.startsWith('boundary:')) return { entries: [], next: `key:${from}` };
    const entries: ObjectEntry[] = [];
    for (const [key, value] of this.#values.from(from)) {
      if (!key.startsWith(prefix)) break;
      if (entries.length === PAGE_OBJECTS) return { entries, next: `boundary:${key}` };
      entries.push({ key, size: value.length });
    }
    return { entries };
  }

  #get(key: string, isConsistent: boolean): Answer {
    const isLagging = !isConsistent && ++this.#reads % REPLICAS === 0;
    const stale = isLagging ? [...this.#unreplicated].find((replaced) => replaced.has(key)) : undefined;
    const value = (stale ?? this.#values).get(key);
    return value === undefined ? MISSING : [200, serialize(value)];
  }

  #scan(gte: string, lt: string, limit: number): string {
    const entries: Entry[] = [];
    for (const [key, value] of this.#values.from(gte)) {
      if (key >= lt || entries.length === limit) break;
      entries.push([Buffer.from(key, 'hex'), value]);
    }
    return this.#addCursor(entries);
  }

  #page(token: string): Page<Entry> {
    const rest = this.#cursors.get(token);
    if (rest === undefined) throw new Error('unknown continuation token');
    this.#cursors.delete(token);
    let bytes = 0;
    for (const [count, [key, value]] of rest.entries()) {
      if (bytes >= PAGE_BYTES) return { entries: rest.slice(0, count), next: this.#addCursor(rest.slice(count)) };
      bytes += key.length + value.length;
    }
    return { entries: rest };
  }

  #addCursor(entries: Entry[]): string {
    const token = String(++this.#lastCursor);
    this.#cursors.set(token, entries);
    return token;
  }

  #batch({ changes, condition }: { changes: Change[]; condition: Condition | undefined }): Answer {
    const found = condition && this.#values.get(condition.key.toString('hex'));
    if (found?.toString('hex') !== condition?.value?.toString('hex')) return [412];
    const replaced = new Map<string, Buffer | undefined>();
    for (const change of changes) {
      const key = change.key.toString('hex');
      replaced.set(key, this.#values.get(key));
      this.#values.set(key, change.type === 'put' ? Buffer.from(change.value) : undefined);
    }
    this.#unreplicated.add(replaced);
    setTimeout(() => this.#unreplicated.delete(replaced), REPLICA_LAG_MS).unref();
    return [204];
  }
}
