import { once } from 'node:events';
import { promisify } from 'node:util';
import { credentials, Metadata } from '@grpc/grpc-js';
import { serve } from '../../../brokers/rocketmq/src/grpc/service.ts';
import { MessagingService } from '../../../brokers/rocketmq/test/grpc/apache.ts';
import { createTopic, delayed, isCreated, isWritten, longPoll, Refused } from './row.ts';

const CONSUME = ['read topic', 'read group'];
let clients = 0;

function connectGrpc(ports, login) {
  const client = new MessagingService(`127.0.0.1:${ports.rocketmq}`, credentials.createInsecure(), {
    'grpc.enable_http_proxy': 0,
    'grpc.use_local_subchannel_pool': 1,
  });
  const metadata = new Metadata();
  metadata.set('x-mq-client-id', `client-${clients++}`);
  if (login !== undefined)
    metadata.set(
      'authorization',
      `MQv2-HMAC-SHA1 Credential=${login.user}:${login.password}, SignedHeaders=x-mq-date-time, Signature=00`,
    );
  return {
    close: () => client.close(),
    call: async (name, request, refusals) =>
      checkStatus(await promisify(client[name]).call(client, request, metadata), refusals),
    async receive(request) {
      const parts = await client.ReceiveMessage(request, metadata).toArray();
      if (parts[0].status.code !== 'MESSAGE_NOT_FOUND') checkStatus(parts[0]);
      return parts.flatMap(({ message }) => message ?? []);
    },
    async settings(settings) {
      const stream = client.Telemetry(metadata).on('error', () => {});
      stream.write({ settings });
      checkStatus((await once(stream, 'data').finally(() => stream.end()))[0]);
    },
  };
}

function checkStatus(answer, refusals = []) {
  const { code, message } = answer.status;
  if (['UNAUTHORIZED', 'FORBIDDEN', ...refusals].includes(code)) throw new Refused(message);
  if (code !== 'OK') throw new Error(`${code} ${message}`);
  return answer;
}

/**
 * Builds an access test row (see `row.ts`) for one unary call. `refusals` lists additional codes that count as a
 * refusal.
 */
function call(way, needs, request, { refusals, ...rest } = {}) {
  return { way, needs, ...rest, use: (a) => a.client.call(way.split(',')[0], request(a), refusals) };
}

const names = (a) => ({ topic: { name: a.topic }, group: { name: a.group } });
const message = (name, { id }, more) => ({
  messages: [{ topic: { name }, body: Buffer.from(id), systemProperties: { messageId: id, ...more } }],
});
const receiveRequest = (a) => ({
  group: { name: a.group },
  messageQueue: { topic: { name: a.topic } },
  batchSize: 1,
  invisibleDuration: { seconds: 600 },
  longPollingTimeout: { seconds: 20 },
});
const handle = (a) => ({ ...names(a), receiptHandle: a.receiptHandle });
const CREATES = { refusals: ['TOPIC_NOT_FOUND'], effect: isCreated, audit: 't-new-' };

async function receiveAsAdmin(a) {
  const [{ systemProperties }] = await (await a.site.admin(grpc)).receive(receiveRequest(a));
  a.receiptHandle = systemProperties.receiptHandle;
}

const rows = [
  call('QueryRoute', ['describe topic'], names),
  call(
    'QueryRoute, of a new topic',
    ['create topic', 'describe topic'],
    (a) => ({ topic: { name: a.newTopic } }),
    CREATES,
  ),
  call('QueryAssignment', ['describe group', 'describe topic'], names),
  call('SendMessage', ['write topic'], (a) => message(a.sink, a), { effect: isWritten }),
  call('SendMessage, to a new topic', ['create topic', 'write topic'], (a) => message(a.newTopic, a), CREATES),
  {
    way: 'SendMessage, delayed',
    needs: ['write topic'],
    ...delayed((a, seconds) => {
      const deliveryTimestamp = { seconds: Math.floor(Date.now() / 1000) + 1 + seconds };
      return a.client.call('SendMessage', message(a.topic, a, { deliveryTimestamp }));
    }),
  },
  call('EndTransaction', ['write topic'], (a) => ({ transactionId: a.transactionId, resolution: 'COMMIT' }), {
    effect: isWritten,
    async prepare(a) {
      const admin = await a.site.admin(grpc);
      const { entries } = await admin.call('SendMessage', message(a.sink, a, { messageType: 'TRANSACTION' }));
      a.transactionId = entries[0].transactionId;
    },
  }),
  {
    way: 'ReceiveMessage',
    needs: CONSUME,
    prepare: createTopic,
    start: (a) => longPoll(async () => (await a.client.receive(receiveRequest(a))).map(({ body }) => `${body}`)),
  },
  call('AckMessage', CONSUME, (a) => ({ ...names(a), entries: [handle(a)] }), { prepare: receiveAsAdmin }),
  call('ChangeInvisibleDuration', CONSUME, (a) => ({ ...handle(a), invisibleDuration: { seconds: 300 } }), {
    prepare: receiveAsAdmin,
  }),
  call('ForwardMessageToDeadLetterQueue', CONSUME, handle, { prepare: receiveAsAdmin }),
  {
    way: 'Telemetry',
    needs: ['describe group'],
    use: (a) => a.client.settings({ clientType: 'SIMPLE_CONSUMER', subscription: { group: { name: a.group } } }),
  },
];

export const grpc = {
  name: 'RocketMQ gRPC',
  connect: connectGrpc,
  rows,
  exempt: { 'they concern only the client itself': ['Heartbeat', 'NotifyClientTermination'] },
  registered() {
    const calls = [];
    serve({ addService: (methods) => calls.push(...Object.keys(methods)) });
    return calls;
  },
};
