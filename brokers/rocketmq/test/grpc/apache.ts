/**
 * Apache's protos, and a generic gRPC client built from them, which can send requests that RocketMQ's own clients would
 * not.
 */
import { promisify } from 'node:util';
import { credentials, Metadata } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import { MessagingService } from '../../../../test/support/rocketmq-protos.ts';

export { MessagingService, PROTOS, SERVICE } from '../../../../test/support/rocketmq-protos.ts';

export function rawClient(port, headers = {}, security = credentials.createInsecure()) {
  const client = new MessagingService(`127.0.0.1:${port}`, security, {
    'grpc.enable_http_proxy': 0,
    'grpc.use_local_subchannel_pool': 1,
    'grpc.ssl_target_name_override': 'localhost',
  });
  onTestFinished(() => client.close());
  const metadata = new Metadata();
  for (const [name, value] of Object.entries({ 'x-mq-client-id': 'raw', ...headers })) metadata.set(name, value);
  const call = (name, request = {}) => promisify(client[name]).call(client, request, metadata);
  const poll = (request) =>
    client.ReceiveMessage({ batchSize: 10, longPollingTimeout: { seconds: 20 }, ...request }, metadata);
  return {
    call,
    poll,
    code: async (name, request) => (await call(name, request)).status.code,
    async receive(request) {
      const parts = await poll(request).toArray();
      return { code: parts[0].status.code, messages: parts.flatMap(({ message }) => message ?? []) };
    },
    bytes: (name, bytes) => {
      const { path, responseDeserialize } = MessagingService.service[name];
      return promisify(client.makeUnaryRequest).call(client, path, () => bytes, responseDeserialize, {}, metadata);
    },
    telemetry: (options = {}) => client.Telemetry(metadata, options).on('error', () => {}),
  };
}
