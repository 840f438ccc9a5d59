import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebHdfs } from '../../src/webhdfs/client.ts';
import { byOp, json, type Responder, redirectTo, remoteException, startMockServer } from '../support/mock-server.ts';

const GiB = 2 ** 30;
const HOUR = 3_600_000;

async function open(nameNodeAnswer: (dataNode: () => string) => Responder, dataNodeAnswer: Responder, own = {}) {
  const dataNode = await startMockServer((request, response) =>
    request.resume().on('end', () => dataNodeAnswer(request, response)),
  );
  const nameNode = await startMockServer(nameNodeAnswer(() => dataNode.address));
  const clock = new VirtualClock();
  const nameNodes = [new URL(`${nameNode.address}/webhdfs/v1`)];
  const timeouts = { nameNodeTimeoutMs: 5000, requestTimeoutMs: 5000 };
  const client = new WebHdfs({ nameNodes, path: '/robust', tls: {}, clock, ...timeouts, ...own });
  onTestFinished(async () => {
    client.close();
    await Promise.all([nameNode.close(), dataNode.close()]);
  });
  const write = async () => (await client.create('/robust/f', undefined, {})).end({});
  return { clock, write };
}

describe.each([
  'File /robust/f could only be written to 5 of the 6 required nodes for RS-6-3-1024k. There are 5 datanode(s) running',
  'File /robust/f could only be written to 0 of the 1 minReplication nodes. There are 3 datanode(s) running',
  'No space left on device',
])('a write that fails with "%s"', (message) => {
  const space = (capacity: number, remaining: number) => json(200, { FsStatus: { capacity, remaining, used: 0 } });

  test.each([
    ['server', 'has free space', space(1000 * GiB, 70 * GiB)],
    ['server', 'is small and mostly empty', space(GiB / 2, GiB / 3)],
    ['server', 'has no DataNode', space(0, 0)],
    ['server', 'is too old to report its space', remoteException(400, 'IllegalArgumentException', 'No enum constant')],
    ['full', 'has no space', space(1000 * GiB, 2 * GiB)],
    ['full', 'has no room for a block', space(2 * GiB, GiB / 10)],
  ])('is "%s" if the cluster %s', async (trouble, _, GETSTATUS) => {
    const failure = remoteException(403, 'IOException', message);
    const { write } = await open((dataNode) => byOp({ GETSTATUS }, redirectTo(dataNode)), failure);
    await expect(write()).rejects.toMatchObject({ trouble, mayBeApplied: true });
  });
});

test('with Kerberos, writes share one delegation token until it is an hour old or is refused', async () => {
  const valid = new Set<string>();
  let issued = 0;
  const nameNode = (dataNode) => (request, response) => {
    const url = new URL(request.url, dataNode());
    if (!url.searchParams.has('delegation')) {
      valid.add(`token-${++issued}`);
      url.searchParams.set('delegation', `token-${issued}`);
    }
    if (valid.has(url.searchParams.get('delegation'))) response.writeHead(307, { location: url.href }).end();
    else remoteException(403, 'InvalidToken', "token can't be found in cache")(request, response);
  };
  const { write, clock } = await open(nameNode, json(201, {}), { authorize: () => ({ authorization: 'Negotiate x' }) });
  const issuedAfterWrites = async () => {
    for (let count = 0; count < 5; count++) await write();
    return issued;
  };
  expect(await issuedAfterWrites()).toBe(1);
  valid.clear();
  expect(await issuedAfterWrites()).toBe(2);
  await clock.advance(HOUR);
  expect(await issuedAfterWrites()).toBe(3);
});
