import { createHash, createHmac } from 'node:crypto';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { credentials, loadPackageDefinition, Metadata, status } from '@grpc/grpc-js';
import { META_PROTO } from '@robustmq/proto';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { put } from '../port-suite.ts';
import { realNodes, TOKEN } from '../raft/real-nodes.ts';

const { createCluster, node, open } = realNodes();
/** The proto loader that gRPC depends on. */
const { loadSync } = createRequire(createRequire(import.meta.url).resolve('@grpc/grpc-js'))('@grpc/proto-loader');
const { Meta } = loadPackageDefinition(loadSync(fileURLToPath(META_PROTO), { longs: Number })).robustmq.meta.v1;
const CLUSTER = `meta-${createHash('sha256').update(`robustmq meta ${TOKEN}`).digest('hex').slice(0, 32)}`;

function connect(at, headers) {
  const settings = { 'grpc.enable_http_proxy': 0, 'grpc.use_local_subchannel_pool': 1 };
  const client = new Meta(at, credentials.createInsecure(), settings);
  onTestFinished(() => client.close());
  return (name, request) => promisify(client[name]).call(client, request, headers);
}

/** Connects as node 1, and proves that it has the token. */
async function connectWithToken(at) {
  const headers = new Metadata();
  const call = connect(at, headers);
  const { nonce } = await call('Hello', { cluster: CLUSTER, nonce: 'n', lowest: 1, highest: 99 });
  prove(headers, nonce);
  headers.set('robustmq-node', '1');
  return call;
}

function prove(headers, nonce) {
  headers.set('robustmq-nonce', 'n');
  headers.set('robustmq-proof', createHmac('sha256', TOKEN).update(`["who connects","n","${nonce}"]`).digest('base64'));
}

it('a client generated from meta.proto with standard tools is served after it proves that it has the token', async () => {
  const { begin } = await createCluster();
  const headers = new Metadata();
  const call = connect(begin.at, headers);
  const refused = { code: status.UNAUTHENTICATED };
  await expect(call('Get', { key: 'k' })).rejects.toMatchObject(refused);

  await expect(call('Hello', { cluster: CLUSTER, nonce: 'n', lowest: 98, highest: 99 })).rejects.toThrow(
    /versions 98 to 99/,
  );
  const { nonce, version } = await call('Hello', { cluster: CLUSTER, nonce: 'n', lowest: 1, highest: 99 });
  expect(version).toBeLessThan(99);
  prove(headers, nonce);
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

it('Join refuses what no configuration can ask for, and stores nothing', async () => {
  const { one, begin } = await createCluster();
  const call = await connectWithToken(begin.at);
  const broker = { disk: 'd', roles: ['broker'], format: 2 };
  const member = { ...broker, roles: ['meta'] };
  const address = `127.0.0.1:${await freePort()}`;
  for (const [request, message] of [
    [{}, /disk is empty/],
    [{ ...broker, disk: '' }, /disk is empty/],
    [{ ...broker, id: -1 }, /-1 is not a valid node id/],
    [{ ...broker, roles: [] }, /roles/],
    [{ ...broker, roles: ['boss'] }, /roles/],
    [{ ...broker, roles: ['broker', 'broker'] }, /roles/],
    [{ ...broker, address }, /without the role meta/],
    [member, /has no port/],
    [{ ...member, address: '127.0.0.1' }, /has no port/],
    [{ ...member, address: '127.0.0.1:70000' }, /from 1 to 65535/],
    [{ ...member, address: `http://${address}` }, /has a scheme/],
  ])
    await expect.soft(call('Join', request), JSON.stringify(request)).rejects.toThrow(message);
  await expect.soft(call('JoinDisposable', { format: 2 })).rejects.toThrow(/disk is empty/);
  expect((await one.list({ prefix: 'member/' })).entries.map(({ key }) => key)).toEqual(['member/1']);
});

it('leadership is transferred only to a voter, through gRPC and on any node', async () => {
  const { one, begin } = await createCluster();
  const learner = await open(await node({ begin }));
  const broker = await open(await node({ begin, roles: ['broker'] }));
  const call = await connectWithToken(begin.at);
  for (const to of [-1, 2, 3, 9]) {
    const message = `node ${to} is not a metadata voter`;
    await expect.soft(call('TransferLeader', { to })).rejects.toThrow(message);
    for (const { member } of [one, learner, broker])
      await expect.soft(member.transfer(to)).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining(message),
        hint: 'The voters are: 1',
      });
  }
  expect(await call('TransferLeader', {})).toEqual({});
});
