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

/** The Admin HTTP as an OpenAPI 3.0 document. */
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
        get: operation('A script or style of the dashboard', { 200: 'the file', 404: 'error' }),
      },
      [EVENTS]: {
        get: {
          ...operation('Server-sent events, every 2 s', {
            200: 'status: as /status.json. points: rates and load of this node, first of the last hour. rates: records and bytes a second',
            503: 'error',
          }),
          parameters: queries({ topics: 'Up to 50 names with commas between them, for which rates are sent' }),
        },
      },
      [USAGE]: {
        get: {
          ...operation('Bytes and cost of topics, by engine instance', { 200: 'a page of topics, and their number' }),
          parameters: queries({
            topic: 'Only this one',
            search: 'A part of the name',
            internal: 'Present: also internal topics',
            skip: 'Topics to leave out, in order of their names',
            limit: '1 to 100; 50 by default',
          }),
        },
      },
      [ENGINES]: {
        get: {
          ...operation('Engine instances: health, fill, budget, price', { 200: 'the instances' }),
          parameters: queries({ stored: 'Present: also the bytes on each, for which all segments are counted' }),
        },
      },
      [SESSIONS]: {
        get: {
          ...operation('MQTT sessions that outlive their connections, with subscriptions', { 200: 'the sessions' }),
          parameters: queries({ search: 'A part of the client id', limit: '1 to 1,000; 100 by default' }),
        },
      },
      [TOPIC_SETTINGS]: { get: operation('What a topic can set', { 200: 'a JSON Schema, and the defaults' }) },
      [SNAPSHOTS]: {
        post: {
          ...operation('Takes a snapshot into the place that the configuration names; hanging up ends it', {
            200: 'with progress: one JSON object a line',
            201: 'the snapshot',
            400: 'error',
            409: 'error',
          }),
          requestBody: body(CREATE_SNAPSHOT),
        },
      },
      '/livez': { get: operation('Says ok while the process answers', { 200: 'ok' }) },
      '/readyz': {
        get: {
          ...operation('Can the node serve? With ?verbose as JSON', { 200: 'yes', 503: 'no, and why' }),
          parameters: [query('verbose')],
        },
      },
      '/status.json': { get: operation('Listeners, engines, loops, problems', { 200: 'the status' }) },
      '/metrics': { get: operation('Metrics in the format of Prometheus', { 200: 'the metrics' }) },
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
          parameters: queries({ skip: 'Shards to leave out', limit: 'Shards at most' }),
        },
        patch: {
          ...operation('Changes settings of a topic; null resets one', {
            200: 'the topic',
            400: 'error',
            404: 'error',
          }),
          requestBody: body(ALTER_TOPIC),
        },
        delete: operation('Deletes a topic', { 204: 'gone', 404: 'error' }),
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
        delete: operation('Deletes a queue without members', { 204: 'gone', 404: 'error', 409: 'error' }),
      },
      [`${QUEUES}/{name}/receive`]: {
        parameters: byName,
        post: {
          ...operation('Takes messages for the visibility time-out', { 200: 'messages with receipts', 404: 'error' }),
          requestBody: body(RECEIVE),
        },
      },
      [`${QUEUES}/{name}/settle`]: {
        parameters: byName,
        post: {
          ...operation('Accepts, releases, rejects or renews messages', {
            200: 'receipts that came too late',
            400: 'error',
          }),
          requestBody: body(SETTLE),
        },
      },
      [`${QUEUES}/{name}/reset`]: {
        parameters: byName,
        post: {
          ...operation('Moves a queue without members', {
            200: 'the offset of each shard',
            404: 'error',
            409: 'error',
          }),
          requestBody: body(RESET_QUEUE),
        },
      },
      [DEAD_LETTERS]: { get: operation('Topics for dead letters', { 200: 'each with the topics that name it' }) },
      [`${DEAD_LETTERS}/{name}`]: {
        parameters: byName,
        get: {
          ...operation('Dead letters that were neither retried nor dropped', { 200: 'their histories', 404: 'error' }),
          parameters: queries({ from: 'An id: `next` of the answer before', limit: '1 to 1,000; 100 by default' }),
        },
      },
      [`${DEAD_LETTERS}/{name}/{id}`]: {
        parameters: [...byName, ...byId],
        get: operation('One dead letter', { 200: 'history and record', 404: 'error' }),
      },
      [`${DEAD_LETTERS}/{name}/retry`]: {
        parameters: byName,
        post: {
          ...operation('Publishes dead letters to their topics again, each once', {
            200: 'ids done and unknown',
            404: 'error',
          }),
          requestBody: body(LETTER_IDS),
        },
      },
      [`${DEAD_LETTERS}/{name}/drop`]: {
        parameters: byName,
        post: {
          ...operation('Takes dead letters off the list', { 200: 'ids done and unknown', 404: 'error' }),
          requestBody: body(LETTER_IDS),
        },
      },
      [`${TOPICS}/{name}/recover`]: {
        parameters: byName,
        post: {
          ...operation("Gives up what can't be recovered", { 200: 'the offsets given up', 404: 'error' }),
          requestBody: body(RECOVER_TOPIC),
        },
      },
      [`${TOPICS}/{name}/records`]: {
        parameters: byName,
        get: {
          ...operation('Records of one shard, one JSON object a line', { 200: 'records', 404: 'error', 416: 'error' }),
          parameters: ['shard', 'from', 'limit', 'follow'].map(query),
        },
        post: {
          ...operation('Publishes records', { 200: 'where they are', 400: 'error', 422: 'error' }),
          requestBody: body(PUBLISH),
        },
      },
      [`${TOPICS}/{name}/search`]: {
        parameters: byName,
        get: {
          ...operation('Searches shard after shard, for about a second', {
            200: 'records with the first 4 KiB of their values, shards that could not be read, and where to go on',
            400: 'error',
            404: 'error',
          }),
          parameters: queries({
            shard: 'Only this one',
            from: 'start, an offset, a time, "2h ago", or -N for the last N offsets of each shard',
            key: 'The whole key',
            contains: 'A part of the value',
            limit: '1 to 500; 50 by default',
            next: 'Of the answer before',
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
          ...operation('The newest record of a key of a compacted topic; one of the parameters names the key', {
            200: 'the record',
            400: 'error',
            404: 'error',
          }),
          parameters: ['key', 'keyBase64'].map(query),
        },
      },
      [GROUPS]: {
        get: operation('Consumer groups: state, number of members, how far each is behind', { 200: 'the groups' }),
      },
      [`${GROUPS}/{name}`]: {
        parameters: byName,
        get: operation('One group: members with what they read; position, end and lag by shard', {
          200: 'the group',
          404: 'error',
        }),
        delete: operation('Forgets a group without members, and what it has committed', {
          204: 'gone',
          404: 'error',
          409: 'error',
        }),
      },
      [`${GROUPS}/{name}/reset`]: {
        parameters: byName,
        post: {
          ...operation('Moves a group without members to another position in a topic', {
            200: 'by shard, where it was and where it is',
            400: 'error',
            404: 'error',
            409: 'error',
          }),
          requestBody: body(RESET_GROUP),
        },
      },
      [CLOCK]: { get: operation('The time that old data is deleted by', { 200: 'the time' }) },
      [`${CLOCK}/accept`]: {
        post: operation('Says that the time of the machine is right, after a large step ahead', { 200: 'the time' }),
      },
      [CLUSTER]: {
        get: operation('Nodes of the cluster, who leads, what waits for a node or lies on one only', {
          200: 'the cluster',
          400: 'error',
        }),
      },
      [`${CLUSTER}/nodes/{id}/drain`]: {
        parameters: byId,
        post: {
          ...operation('Other nodes get the shards of this one', { 204: 'begun', 400: 'error', 409: 'error' }),
          requestBody: body(DRAIN_NODE),
        },
        delete: operation('The node gets shards again', { 204: 'done', 400: 'error' }),
      },
      [`${CLUSTER}/nodes/{id}/remove`]: {
        parameters: byId,
        post: {
          ...operation('Removes a node permanently, unless that would lose records', {
            204: 'gone',
            400: 'error',
            409: 'error',
          }),
          requestBody: body(REMOVE_NODE),
        },
      },
      [`${CLUSTER}/move`]: {
        post: {
          ...operation('Gives a shard to another node', { 204: 'begun', 400: 'error', 404: 'error' }),
          requestBody: body(MOVE_SHARD),
        },
      },
      [`${CLUSTER}/balance`]: {
        post: operation('Evens out how many shards the nodes have', { 200: 'how many move' }),
      },
      [`${CLUSTER}/rules`]: {
        get: operation('Rules and defaults of topics: of the cluster, and of this node', { 200: 'both' }),
      },
      [`${CLUSTER}/rules/apply`]: {
        post: {
          ...operation("Those of this node's configuration hold for all nodes", { 200: 'both', 409: 'error' }),
          requestBody: { ...body(APPLY_RULES), required: false },
        },
      },
      [`${CLUSTER}/leader`]: {
        post: {
          ...operation('Lets another node lead the metadata', { 204: 'done', 400: 'error' }),
          requestBody: body(LEAD_META),
        },
      },
      [CLIENTS]: {
        get: {
          ...operation('Clients that are connected to the node, or to any node of its cluster', { 200: 'the clients' }),
          parameters: ['limit', 'user', 'search'].map(query),
        },
      },
      [`${CLIENTS}/{id}`]: {
        parameters: byId,
        delete: operation('Ends all connections of a client id', { 200: 'how many there were' }),
      },
      [USERS]: { get: operation('Users and their roles', { 200: 'the users' }) },
      [`${USERS}/{name}`]: {
        parameters: byName,
        put: {
          ...operation('Makes a user, or gives it another role or password', {
            204: 'done',
            400: 'error',
            409: 'error',
          }),
          requestBody: body(SET_USER),
        },
        delete: operation('Deletes a user and the rules that name it', { 204: 'gone', 404: 'error' }),
      },
      [RULES]: {
        get: operation('Rules about who may do what', { 200: 'the rules' }),
        post: {
          ...operation('Adds a rule for each of its operations', { 204: 'in force', 400: 'error' }),
          requestBody: body(RULE_SCHEMA),
        },
        delete: {
          ...operation('Takes rules back, written as they were added', { 200: 'how many there were', 400: 'error' }),
          requestBody: body(RULE_SCHEMA),
        },
      },
      [QUOTAS]: {
        get: operation('Quotas of users and clients, a second and node', { 200: 'the quotas' }),
        put: {
          ...operation('Sets the quota for these names; without a limit it is deleted', { 204: 'done', 400: 'error' }),
          requestBody: body(SET_QUOTA),
        },
      },
      [`${RULES}/explain`]: {
        get: {
          ...operation('Whether a user may do something, and which rule decides', { 200: 'the answer', 400: 'error' }),
          parameters: ['user', 'operation', 'resource', 'name', 'host', 'clientId'].map(query),
        },
      },
      ...schemaPaths(),
      ...ofBrokers,
      [LATER]: {
        get: {
          ...operation('Delayed messages that wait, earliest first', {
            200: 'a page, and `next` if there may be more',
          }),
          parameters: queries({
            topic: 'Only those for this topic; a page may be short or empty then',
            cron: 'Present: only those that repeat',
            limit: '1 to 1000; 100 by default',
            after: 'The `next` of the page before',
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
          ...operation('Segments that wait for an archive, are on their way, have failed, or lie there', {
            200: 'by shard, and the manifests',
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
