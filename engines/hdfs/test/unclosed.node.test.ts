import { buffer } from 'node:stream/consumers';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { backendOf } from '../src/backend.ts';
import { byOp, json, type Responder, redirectTo, remoteException, startMockServer } from './support/mock-server.ts';
import { settingsOf } from './support/settings.ts';

const UNCLOSED = remoteException(
  403,
  'CannotObtainBlockLengthException',
  'Cannot obtain block length for LocatedBlock{}',
);
const LEASE_HELD = remoteException(
  403,
  'AlreadyBeingCreatedException',
  'this file lease is currently owned by DFSClient_1',
);

test('the read error includes the reason why closing the file failed', async () => {
  const dataNode = await startMockServer(
    byOp({ APPEND: remoteException(403, 'AccessControlException', 'Permission denied: user=reader') }, UNCLOSED),
  );
  const nameNode = await startMockServer(redirectTo(() => dataNode.address));
  const { store } = await backendOf(settingsOf({ nameNodes: [nameNode.address] }), new VirtualClock());
  try {
    await expect(store.getRange('c/log/1', 0, 4)).rejects.toMatchObject({
      trouble: 'unclosed',
      message: expect.stringMatching(/Cannot obtain block length.*asked to close it: .*Permission denied: user=reader/),
    });
  } finally {
    store.close();
    await nameNode.close();
    await dataNode.close();
  }
});

test('each read of an unclosed file tries to close it with an empty append, which concurrent reads share', async () => {
  const appended: number[] = [];
  const status = { pathSuffix: '', type: 'FILE', length: 4, modificationTime: 7 };
  let isOpen = true;
  const append: Responder = async (request, response) => {
    appended.push((await buffer(request)).length);
    if (appended.length < 3) LEASE_HELD(request, response);
    else response.writeHead(200).end();
    isOpen = appended.length < 3;
  };
  const dataNode = await startMockServer(
    byOp(
      { OPEN: (request, response) => (isOpen ? UNCLOSED(request, response) : response.end('one,')), APPEND: append },
      json(500, {}),
    ),
  );
  const nameNode = await startMockServer(
    byOp(
      { GETFILESTATUS: json(200, { FileStatus: status }) },
      redirectTo(() => dataNode.address),
    ),
  );
  const { store } = await backendOf(settingsOf({ nameNodes: [nameNode.address] }), new VirtualClock());
  try {
    // the read reports the error, whatever the result of the append
    await expect(store.getRange('c/log/1', 0, 4)).rejects.toMatchObject({ trouble: 'unclosed', mayBeApplied: false });
    expect(appended).toEqual([0]);
    await expect(store.getTail('c/log/1', 4)).rejects.toMatchObject({ trouble: 'unclosed' });
    expect(appended).toEqual([0, 0]);
    const reads = await Promise.allSettled([1, 2, 3].map((at) => store.getRange('c/log/1', at, 1)));
    expect(reads.map(({ status: how }) => how)).toEqual(['rejected', 'rejected', 'rejected']);
    expect(appended).toEqual([0, 0, 0]);
    expect(Buffer.from(await store.getRange('c/log/1', 0, 4)).toString()).toBe('one,');
    expect(appended).toEqual([0, 0, 0]);
  } finally {
    store.close();
    await nameNode.close();
    await dataNode.close();
  }
});
