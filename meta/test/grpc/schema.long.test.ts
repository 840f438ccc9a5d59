import { createHash, createHmac } from 'node:crypto';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { credentials, loadPackageDefinition, Metadata, status } from '@grpc/grpc-js';
import { META_PROTO } from '@robustmq/proto';
import { expect, it, onTestFinished } from 'vitest';
import { put } from '../port-suite.ts';
import { realNodes, TOKEN } from '../raft/real-nodes.ts';

const { createCluster } = realNodes();
/** The proto loader that gRPC depends on. */
const { loadSync } = createRequire(createRequire(import.meta.url).resolve('@grpc/grpc-js'))('@grpc/proto-loader');
const { Meta } = loadPackageDefinition(loadSync(fileURLToPath(META_PROTO), { longs: Number })).robustmq.meta.v1;

function connect(at, headers) {
  const settings = { 'grpc.enable_http_proxy': 0, 'grpc.use_local_subchannel_pool': 1 };
  const client = new Meta(at, credentials.createInsecure(), settings);
  onTestFinished(() => client.close());
  return (name, request) => promisify(client[name]).call(client, request, headers);
}

it('a client generated from meta.proto with standard tools is served after it proves that it has the token', async () => {
  const { begin } = await createCluster();
  const headers = new Metadata();
  const call = connect(begin.at, headers);
  const refused = { code: status.UNAUTHENTICATED };
  await expect(call('Get', { key: 'k' })).rejects.toMatchObject(refused);

  const cluster = `meta-${createHash('sha256').update(`robustmq meta ${TOKEN}`).digest('hex').slice(0, 32)}`;
  await expect(call('Hello', { cluster, nonce: 'n', lowest: 98, highest: 99 })).rejects.toThrow(/versions 98 to 99/);
  const { nonce, version } = await call('Hello', { cluster, nonce: 'n', lowest: 1, highest: 99 });
  expect(version).toBeLessThan(99);
  headers.set('robustmq-nonce', 'n');
  headers.set('robustmq-proof', createHmac('sha256', TOKEN).update(`["who connects","n","${nonce}"]`).digest('base64'));
  await expect(connect(begin.at, headers)('Get', { key: 'k' })).rejects.toMatchObject(refused);

  const { id } = await call('Join', { disk: 'd', roles: ['broker'], format: 2 });
  headers.set('robustmq-node', `${id}`);
  await expect(call('BeginSession', { session: '1-s' })).rejects.toThrow(/a session of node 2/);
  await call('BeginSession', { session: '2-s' });
  await expect(call('Commit', { mutations: [{ session: '2-s', number: 1 }] })).rejects.toThrow(/is empty/);
  const { results } = await call('Commit', {
    mutations: [{ session: '2-s', number: 1, mutation: put('a', 'k', 'v', 0) }],
  });
  const [{ revision }] = results;
  expect(await call('Get', { key: 'k' })).toEqual({ row: { key: 'k', value: Buffer.from('v'), revision } });
  expect(await call('Watch', { after: revision - 1 })).toMatchObject({
    changes: [{ revision, events: [{ key: 'k' }] }],
    status: { leader: 1, members: [{ id: 1, isVoter: true }] },
  });
});
