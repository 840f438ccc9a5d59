import {
  type Principal,
  type RetainedBranch,
  type RetainedInfo,
  type RetainedLevel,
  type RetainedStore,
  RobustError,
} from '@robustmq/core';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { allow, mayDo, revocationError } from '../../admin/allow.ts';
import { jsonOf } from '../../admin/bytes-json.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest, notReady } from '../../admin/errors.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { RETAINED } from '../../admin/paths.ts';
import { parseLimit } from '../../admin/query.ts';

const MAX_LIMIT = 1000;
const MAX_DELETED = 5000;
const MAX_VALUE_BYTES = 256 * 1024;

interface Page {
  /** Pass it as `after` to get the next page. Absent on the last page. */
  readonly next?: string;
}

export type RetainedInfoJson = Omit<RetainedInfo, 'preview'> & { value?: string; valueBase64?: string };

export interface RetainedJson extends Page {
  /** `value` or `valueBase64` has the first 1,024 bytes of the payload. */
  readonly messages: readonly RetainedInfoJson[];
}

export interface RetainedTreeJson extends Page {
  readonly children: readonly (RetainedInfoJson | RetainedBranch)[];
  /** Set if the user may delete everything below the prefix. */
  readonly mayDelete?: true;
}

export interface RetainedMessageJson {
  /** Absent if the name has no retained message. It has the first 256 KiB of the payload. */
  readonly message?: RetainedInfoJson;
  readonly mayDelete: boolean;
}

export interface RetainedLevelsJson extends Page {
  readonly levels: readonly RetainedLevel[];
}

export interface RetainedDeletionJson extends Page {
  readonly deleted: number;
}

interface DeletionBody {
  readonly filter: string;
  readonly after?: string;
  readonly confirm?: boolean;
  readonly validateOnly?: boolean;
}

const DELETION = objectSchema(['filter'], {
  filter: { type: 'string', description: 'An MQTT topic name or filter' },
  after: { type: 'string', description: '`next` from the previous response' },
  confirm: { type: 'boolean', description: 'Required for a filter with a wildcard' },
  validateOnly: { type: 'boolean', description: 'Only count the messages' },
});

const PAGE_QUERY = { limit: '1 to 1,000; 100 by default', after: '`next` from the previous page' };

type PageRequest = { Querystring: { filter?: string; prefix?: string; limit?: string; after?: string } };

/** MQTT's retained messages. Permissions are checked on their MQTT topic names. */
export function retainedRoutes(app: FastifyInstance, context: AdminContext): void {
  app.get<PageRequest>(
    RETAINED,
    documented({
      summary: 'Retained MQTT messages that the user may read, by name',
      query: { filter: 'An MQTT topic name or filter; # by default', ...PAGE_QUERY },
      responses: { 200: 'a page, and `next` if there are more', 400: 'error' },
    }),
    async (request): Promise<RetainedJson> => {
      const { filter = '#', limit: limitText = '100', after } = request.query;
      const [store, limit] = [storeOf(context), parseLimit(limitText, MAX_LIMIT)];
      const found = await store.list(filter, { limit: limit + 1, after, ...readable(request, store) });
      const messages = found.slice(0, limit).map(infoJson);
      return { messages, ...pageOf(found, limit, ({ name }) => name) };
    },
  );

  app.get<PageRequest>(
    `${RETAINED}/levels`,
    documented({
      summary: 'The topic levels directly below a prefix, with the retained messages that the user may read in each',
      query: { prefix: 'Empty for the top level, or ending with /', ...PAGE_QUERY },
      responses: { 200: 'a page, and `next` if there are more', 400: 'error' },
    }),
    async (request): Promise<RetainedLevelsJson> => {
      const { prefix = '', limit: limitText = '100', after } = request.query;
      const [store, limit] = [storeOf(context), parseLimit(limitText, MAX_LIMIT)];
      const found = await store.levels(prefix, { limit: limit + 1, after, ...readable(request, store) });
      return { levels: found.slice(0, limit), ...pageOf(found, limit, ({ level }) => level) };
    },
  );

  app.get<PageRequest>(
    `${RETAINED}/tree`,
    documented({
      summary: 'The retained messages and branches directly below a prefix. Counts up to 1,000 messages in a branch',
      query: { prefix: 'Empty for the top level, or ending with /', ...PAGE_QUERY },
      responses: { 200: 'a page, and `next` if there are more', 400: 'error' },
    }),
    async (request): Promise<RetainedTreeJson> => {
      const { prefix = '', limit: limitText = '100', after } = request.query;
      const [store, limit] = [storeOf(context), parseLimit(limitText, MAX_LIMIT)];
      const found = await store.children?.(prefix, { limit: limit + 1, after, ...readable(request, store) });
      if (found === undefined)
        throw new RobustError('NOT_SUPPORTED', 'the broker cannot list its retained messages as a tree', {
          hint: `Use ${RETAINED}/levels`,
        });
      return {
        children: found.slice(0, limit).map((child) => ('prefix' in child ? child : infoJson(child))),
        ...(mayDo(request, 'delete', store.resourceOf(principalOf(request), `${prefix}+/#`)) && { mayDelete: true }),
        ...pageOf(found, limit, (child) => ('prefix' in child ? child.prefix : child.name)),
      };
    },
  );

  app.get<{ Querystring: { name?: string } }>(
    `${RETAINED}/message`,
    documented({
      summary: 'The retained message of one MQTT topic name, with up to 256 KiB of its payload',
      query: { name: 'An MQTT topic name' },
      responses: { 200: '`message` if there is one', 400: 'error' },
    }),
    async (request): Promise<RetainedMessageJson> => {
      const { name = '' } = request.query;
      if (/^$|[+#]/.test(name)) throw invalidRequest('name must be an MQTT topic name without a wildcard');
      const store = storeOf(context);
      allow(request, 'read', store.resourceOf(principalOf(request), name));
      const resource = store.resourceOf(principalOf(request), name);
      const [found] = await store.list(name, { limit: 1, previewBytes: MAX_VALUE_BYTES, ...readable(request, store) });
      return { ...(found && { message: infoJson(found) }), mayDelete: mayDo(request, 'delete', resource) };
    },
  );

  app.post<{ Body: DeletionBody }>(
    `${RETAINED}/delete`,
    documented({
      summary: 'Deletes the first 5,000 retained MQTT messages that match a filter',
      body: DELETION,
      responses: { 200: 'the number deleted, and `next` if there are more', 400: 'error' },
    }),
    async (request): Promise<RetainedDeletionJson> => {
      const { filter, after, confirm = false, validateOnly = false } = request.body;
      const store = storeOf(context);
      const reader = principalOf(request);
      allow(request, 'delete', store.resourceOf(reader, filter));
      if (/[+#]/.test(filter) && !confirm && !validateOnly)
        throw invalidRequest(
          'the filter has a wildcard',
          'Set confirm to delete, or validateOnly to count the messages',
        );
      const found = await store.list(filter, {
        limit: MAX_DELETED + 1,
        after,
        reader,
        operation: 'delete',
        isShown: () => true,
      });
      const revoked = revocationError(request);
      if (revoked !== undefined) throw revoked;
      const names = found.slice(0, MAX_DELETED).map(({ name }) => name);
      if (!validateOnly) await store.delete(names);
      return { deleted: names.length, ...pageOf(found, MAX_DELETED, ({ name }) => name) };
    },
  );
}

/** @throws NODE_STARTING, NOT_SUPPORTED */
function storeOf({ brokers, readiness }: AdminContext): RetainedStore {
  const store = brokers.find(({ retained }) => retained)?.retained;
  if (store !== undefined) return store;
  if (readiness.phase === 'starting') throw notReady();
  throw new RobustError('NOT_SUPPORTED', 'no broker on this node has retained messages', {
    hint: 'Ask a node that runs the MQTT broker',
  });
}

function infoJson({ preview, ...rest }: RetainedInfo): RetainedInfoJson {
  return { ...rest, ...jsonOf('value', preview) };
}

function readable(
  request: FastifyRequest,
  store: RetainedStore,
): { reader: Principal; isShown(name: string): boolean } {
  const reader = principalOf(request);
  return { reader, isShown: (name) => mayDo(request, 'read', store.resourceOf(reader, name)) };
}

function principalOf({ client }: FastifyRequest): Principal {
  if (client === undefined) throw new RobustError('NOT_AUTHENTICATED', 'the request has no login');
  return client;
}

/** `found` has one item more than the limit if there is another page. */
function pageOf<Item>(found: readonly Item[], limit: number, keyOf: (item: Item) => string): Page {
  const last = found[limit - 1];
  return found.length > limit && last !== undefined ? { next: keyOf(last) } : {};
}
