import { RULE_SCHEMA } from '@robustmq/core/config';
import { QUOTAS, RULES, SET_QUOTA, SET_USER, USERS } from './access-json.ts';
import { ARCHIVE } from './archive-routes.ts';
import { CLIENTS, SESSIONS } from './client-routes.ts';
import { CLOCK } from './clock-routes.ts';
import { APPLY_RULES, CLUSTER, DRAIN_NODE, LEAD_META, MOVE_SHARD, REMOVE_NODE } from './cluster-routes.ts';
import { DEAD_LETTERS, LETTER_IDS } from './dead-letter-routes.ts';
import { EVENTS } from './event-routes.ts';
import { GROUPS, RESET_GROUP } from './group-routes.ts';
import { LATER, SCHEDULE } from './later-routes.ts';
import { ALTER_QUEUE, QUEUES, RECEIVE, RESET_QUEUE, SETTLE } from './queue-routes.ts';
import { PUBLISH } from './record-json.ts';
import { schemaPaths } from './schema-openapi.ts';
import { CREATE_SNAPSHOT, SNAPSHOTS } from './snapshot-routes.ts';
import { ALTER_TOPIC, CREATE_TOPIC, RECOVER_TOPIC, TOPIC_SETTINGS, TOPICS } from './topic-routes.ts';
import { ENGINES, USAGE } from './usage-routes.ts';

/** The Admin API as an OpenAPI 3.0 document. */
export function openApi(version: string, ofBrokers: object = {}): object {
  const byName = [{ name: 'name', in: 'path', required: true, schema: { type: 'string' } }];
  const byId = [{ name: 'id', in: 'path', required: true, schema: { type: 'string' } }];
  return {
    openapi: '3.0.3',
    info: { title: 'RobustMQ Admin', version, license: { name: 'Apache-2.0' } },
    paths: {
      '/': { get: operation('The dashboard', { 200: 'a page' }) },
      '/dashboard/{file}': {
        parameters: [{ ...byName[0], name: 'file' }],
        get: operation('A script or stylesheet of the dashboard', { 200: 'the file', 404: 'error' }),
      },
      [EVENTS]: {
        get: {
          ...operation('Server-sent events, every 2 s', {
            200: 'status: same as /status.json. points: rates and load of this node, starting with the last hour. rates: records/s and bytes/s',
            503: 'error',
          }),
          parameters: queries({ topics: 'Up to 50 comma-separated topics to send rates for' }),
        },
      },
      [USAGE]: {
        get: {
          ...operation('Bytes and cost of topics, by engine instance', {
            200: 'a page of topics, and the total count',
          }),
          parameters: queries({
            topic: 'Only this topic',
            search: 'Substring of the name',
            internal: 'If present, includes internal topics',
            skip: 'Number of topics to skip, in name order',
            limit: '1 to 100; 50 by default',
          }),
        },
      },
      [ENGINES]: {
        get: {
          ...operation('Engine instances: health, usage, budget, price', { 200: 'the instances' }),
          parameters: queries({
            stored: 'If present, includes the bytes stored on each, which requires counting all segments',
          }),
        },
      },
      [SESSIONS]: {
        get: {
          ...operation('Persistent MQTT sessions and their subscriptions', { 200: 'the sessions' }),
          parameters: queries({ search: 'Substring of the client id', limit: '1 to 1,000; 100 by default' }),
        },
      },
      [TOPIC_SETTINGS]: { get: operation('Available topic settings', { 200: 'a JSON Schema, and the defaults' }) },
      [SNAPSHOTS]: {
        post: {
          ...operation('Takes a snapshot to the configured location; disconnecting cancels it', {
            200: 'with progress: one JSON object per line',
            201: 'the snapshot',
            400: 'error',
            409: 'error',
          }),
          requestBody: body(CREATE_SNAPSHOT),
        },
      },
      '/livez': { get: operation('Liveness: returns ok while the process responds', { 200: 'ok' }) },
      '/readyz': {
        get: {
          ...operation('Readiness: whether the node can serve clients; ?verbose returns JSON', {
            200: 'yes',
            503: 'no, with the reasons',
          }),
          parameters: [query('verbose')],
        },
      },
      '/status.json': { get: operation('Listeners, engines, loops, problems', { 200: 'the status' }) },
      '/metrics': { get: operation('Metrics in Prometheus format', { 200: 'the metrics' }) },
      [TOPICS]: {
        get: { ...operation('All topics', { 200: 'the topics' }), parameters: [query('internal')] },
        post: {
          ...operation('Creates a topic', { 201: 'the topic', 400: 'error', 409: 'error' }),
          requestBody: body(CREATE_TOPIC),
        },
      },
      [`${TOPICS}/{name}`]: {
        parameters: byName,
        get: {
          ...operation('One topic with its shards and their segments', { 200: 'the topic', 404: 'error' }),
          parameters: queries({ skip: 'Number of shards to skip', limit: 'Maximum number of shards' }),
        },
        patch: {
          ...operation('Changes settings of a topic; null resets one', {
            200: 'the topic',
            400: 'error',
            404: 'error',
          }),
          requestBody: body(ALTER_TOPIC),
        },
        delete: operation('Deletes a topic', { 204: 'deleted', 404: 'error' }),
      },
      [QUEUES]: { get: operation('All queues (Kafka share groups)', { 200: 'the queues' }) },
      [`${QUEUES}/{name}`]: {
        parameters: byName,
        get: operation('One queue: settings, members, positions', { 200: 'the queue', 404: 'error' }),
        patch: {
          ...operation('Creates a queue or changes its settings; null resets one', {
            200: 'the settings',
            400: 'error',
          }),
          requestBody: body(ALTER_QUEUE),
        },
        delete: operation('Deletes a queue without members', { 204: 'deleted', 404: 'error', 409: 'error' }),
      },
      [`${QUEUES}/{name}/receive`]: {
        parameters: byName,
        post: {
          ...operation('Receives messages and locks them for the visibility timeout', {
            200: 'messages with receipts',
            404: 'error',
          }),
          requestBody: body(RECEIVE),
        },
      },
      [`${QUEUES}/{name}/settle`]: {
        parameters: byName,
        post: {
          ...operation('Accepts, releases, rejects or renews messages', {
            200: 'the receipts that had expired',
            400: 'error',
          }),
          requestBody: body(SETTLE),
        },
      },
      [`${QUEUES}/{name}/reset`]: {
        parameters: byName,
        post: {
          ...operation('Resets the offsets of a queue without members', {
            200: 'the offset of each shard',
            404: 'error',
            409: 'error',
          }),
          requestBody: body(RESET_QUEUE),
        },
      },
      [DEAD_LETTERS]: { get: operation('Dead-letter topics', { 200: 'each with its source topics' }) },
      [`${DEAD_LETTERS}/{name}`]: {
        parameters: byName,
        get: {
          ...operation('Dead letters that were neither retried nor dropped', { 200: 'their histories', 404: 'error' }),
          parameters: queries({
            from: 'An id: `next` from the previous response',
            limit: '1 to 1,000; 100 by default',
          }),
        },
      },
      [`${DEAD_LETTERS}/{name}/{id}`]: {
        parameters: [...byName, ...byId],
        get: operation('One dead letter', { 200: 'history and record', 404: 'error' }),
      },
      [`${DEAD_LETTERS}/{name}/retry`]: {
        parameters: byName,
        post: {
          ...operation('Republishes dead letters to their source topics, each once', {
            200: 'the processed and the unknown ids',
            404: 'error',
          }),
          requestBody: body(LETTER_IDS),
        },
      },
      [`${DEAD_LETTERS}/{name}/drop`]: {
        parameters: byName,
        post: {
          ...operation('Drops dead letters from the list', { 200: 'the processed and the unknown ids', 404: 'error' }),
          requestBody: body(LETTER_IDS),
        },
      },
      [`${TOPICS}/{name}/recover`]: {
        parameters: byName,
        post: {
          ...operation('Abandons records that cannot be recovered', { 200: 'the abandoned offsets', 404: 'error' }),
          requestBody: body(RECOVER_TOPIC),
        },
      },
      [`${TOPICS}/{name}/records`]: {
        parameters: byName,
        get: {
          ...operation('Records of one shard, one JSON object per line', {
            200: 'records',
            404: 'error',
            416: 'error',
          }),
          parameters: ['shard', 'from', 'limit', 'follow'].map(query),
        },
        post: {
          ...operation('Publishes records', { 200: 'their shards and offsets', 400: 'error', 422: 'error' }),
          requestBody: body(PUBLISH),
        },
      },
      [`${TOPICS}/{name}/search`]: {
        parameters: byName,
        get: {
          ...operation('Searches one shard at a time, for about a second', {
            200: 'records with the first 4 KiB of their values, unreadable shards, and a cursor to continue from',
            400: 'error',
            404: 'error',
          }),
          parameters: queries({
            shard: 'Only this shard',
            from: 'start, an offset, a time, "2h ago", or -N for the last N offsets of each shard',
            key: 'Exact key',
            contains: 'Substring of the value',
            limit: '1 to 500; 50 by default',
            next: 'Cursor from the previous response',
          }),
        },
      },
      [`${TOPICS}/{name}/value`]: {
        parameters: byName,
        get: {
          ...operation('The value of one record, as a download', { 200: 'its bytes', 404: 'error', 416: 'error' }),
          parameters: ['shard', 'offset'].map(query),
        },
      },
      [`${TOPICS}/{name}/newest`]: {
        parameters: byName,
        get: {
          ...operation('The latest record for a key in a compacted topic; pass either key or keyBase64', {
            200: 'the record',
            400: 'error',
            404: 'error',
          }),
          parameters: ['key', 'keyBase64'].map(query),
        },
      },
      [GROUPS]: {
        get: operation('Consumer groups: state, member count, lag', { 200: 'the groups' }),
      },
      [`${GROUPS}/{name}`]: {
        parameters: byName,
        get: operation('One group: members and their assignments; offset, end and lag per shard', {
          200: 'the group',
          404: 'error',
        }),
        delete: operation('Deletes a group without members, and its committed offsets', {
          204: 'deleted',
          404: 'error',
          409: 'error',
        }),
      },
      [`${GROUPS}/{name}/reset`]: {
        parameters: byName,
        post: {
          ...operation('Resets the offsets of a group without members in one topic', {
            200: 'the previous and new offset of each shard',
            400: 'error',
            404: 'error',
            409: 'error',
          }),
          requestBody: body(RESET_GROUP),
        },
      },
      [CLOCK]: { get: operation('The time used to delete old data', { 200: 'the time' }) },
      [`${CLOCK}/accept`]: {
        post: operation("Confirms that the machine's time is correct after a large jump forward", { 200: 'the time' }),
      },
      [CLUSTER]: {
        get: operation('Cluster status: nodes, leaders, shards waiting for a node, and data stored on only one node', {
          200: 'the cluster',
          400: 'error',
        }),
      },
      [`${CLUSTER}/nodes/{id}/drain`]: {
        parameters: byId,
        post: {
          ...operation("Moves this node's shards to other nodes", { 204: 'started', 400: 'error', 409: 'error' }),
          requestBody: body(DRAIN_NODE),
        },
        delete: operation('Lets the node receive shards again', { 204: 'done', 400: 'error' }),
      },
      [`${CLUSTER}/nodes/{id}/remove`]: {
        parameters: byId,
        post: {
          ...operation('Removes a node permanently, unless that would lose records', {
            204: 'deleted',
            400: 'error',
            409: 'error',
          }),
          requestBody: body(REMOVE_NODE),
        },
      },
      [`${CLUSTER}/move`]: {
        post: {
          ...operation('Moves a shard to another node', { 204: 'started', 400: 'error', 404: 'error' }),
          requestBody: body(MOVE_SHARD),
        },
      },
      [`${CLUSTER}/balance`]: {
        post: operation('Balances shard counts across the nodes', { 200: 'the number of shards being moved' }),
      },
      [`${CLUSTER}/rules`]: {
        get: operation('Topic rules and defaults of the cluster and of this node', { 200: 'both' }),
      },
      [`${CLUSTER}/rules/apply`]: {
        post: {
          ...operation("Applies this node's configured topic rules and defaults to all nodes", {
            200: 'both',
            409: 'error',
          }),
          requestBody: { ...body(APPLY_RULES), required: false },
        },
      },
      [`${CLUSTER}/leader`]: {
        post: {
          ...operation('Transfers metadata leadership to another node', { 204: 'done', 400: 'error' }),
          requestBody: body(LEAD_META),
        },
      },
      [CLIENTS]: {
        get: {
          ...operation('Clients connected to any node of the cluster', { 200: 'the clients' }),
          parameters: ['limit', 'user', 'search'].map(query),
        },
      },
      [`${CLIENTS}/{id}`]: {
        parameters: byId,
        delete: operation('Closes all connections of a client id', { 200: 'the number of connections closed' }),
      },
      [USERS]: { get: operation('Users and their roles', { 200: 'the users' }) },
      [`${USERS}/{name}`]: {
        parameters: byName,
        put: {
          ...operation('Creates a user, or changes its role or password', {
            204: 'done',
            400: 'error',
            409: 'error',
          }),
          requestBody: body(SET_USER),
        },
        delete: operation('Deletes a user and its access rules', { 204: 'deleted', 404: 'error' }),
      },
      [RULES]: {
        get: operation('Access rules', { 200: 'the rules' }),
        post: {
          ...operation('Adds a rule for each of its operations', { 204: 'added', 400: 'error' }),
          requestBody: body(RULE_SCHEMA),
        },
        delete: {
          ...operation('Deletes rules; specify them as they were added', {
            200: 'the number of rules deleted',
            400: 'error',
          }),
          requestBody: body(RULE_SCHEMA),
        },
      },
      [QUOTAS]: {
        get: operation('User and client quotas, per second and per node', { 200: 'the quotas' }),
        put: {
          ...operation('Sets the quota for these names, or deletes it if no limit is given', {
            204: 'done',
            400: 'error',
          }),
          requestBody: body(SET_QUOTA),
        },
      },
      [`${RULES}/explain`]: {
        get: {
          ...operation('Whether a user may do something, and which rule decides', {
            200: 'the decision',
            400: 'error',
          }),
          parameters: ['user', 'operation', 'resource', 'name', 'host', 'clientId'].map(query),
        },
      },
      ...schemaPaths(),
      ...ofBrokers,
      [LATER]: {
        get: {
          ...operation('Pending delayed messages, earliest first', {
            200: 'a page, and `next` if there may be more',
          }),
          parameters: queries({
            topic: 'Only messages for this topic; pages may then be short or empty',
            cron: 'If present, only repeating messages',
            limit: '1 to 1000; 100 by default',
            after: '`next` from the previous page',
          }),
        },
      },
      [`${TOPICS}/{name}/later`]: {
        parameters: byName,
        post: {
          ...operation('Schedules records: after a delay, at a time, or by a cron expression', {
            200: 'id and time of each',
            400: 'error',
            503: 'error',
          }),
          requestBody: body(SCHEDULE),
        },
      },
      [`${TOPICS}/{name}/later/{id}`]: {
        parameters: [...byName, ...byId],
        delete: operation('Cancels a delayed message', { 204: 'it will not be delivered', 404: 'error' }),
      },
      [ARCHIVE]: {
        get: {
          ...operation('Segments that are waiting to be archived, in transfer, failed, or archived', {
            200: 'status per shard, and the manifests',
            404: 'error',
          }),
          parameters: [query('topic')],
        },
      },
    },
    components: {
      schemas: {
        Error: {
          type: 'object',
          required: ['code', 'message'],
          properties: { code: { type: 'string' }, message: { type: 'string' }, hint: { type: 'string' } },
        },
      },
    },
  };
}

function operation(summary: string, responses: Readonly<Record<number, string>>): object {
  const error = { 'application/json': { schema: { $ref: '#/components/schemas/Error' } } };
  return {
    summary,
    responses: Object.fromEntries(
      Object.entries(responses).map(([status, description]) => [
        status,
        Number(status) < 400 ? { description } : { description, content: error },
      ]),
    ),
  };
}

function query(name: string): object {
  return { name, in: 'query', required: false, schema: { type: 'string' } };
}

function queries(described: Readonly<Record<string, string>>): object[] {
  return Object.entries(described).map(([name, description]) => ({ ...query(name), description }));
}

function body(schema: object): object {
  return { required: true, content: { 'application/json': { schema } } };
}
