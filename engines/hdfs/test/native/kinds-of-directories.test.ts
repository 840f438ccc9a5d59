import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '@robustmq/core';
import type { FileStore } from '@robustmq/engine-objects/internal';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { callNameNode, namesBelow } from '../../../../test/support/servers/hdfs-request.ts';
import { type HdfsServer, startHdfs } from '../../../../test/support/servers/hdfs-server.ts';
import { backendOf } from '../../src/backend.ts';
import { settingsOf } from '../support/settings.ts';

/** An erasure coding policy with one data unit and one parity unit, so that a single DataNode is enough. */
const POLICY = `<configuration><layoutversion>1</layoutversion>
  <schemas><schema id="one"><codec>xor</codec><k>1</k><m>1</m></schema></schemas>
  <policies><policy><schema>one</schema><cellsize>65536</cellsize></policy></policies></configuration>`;
const EC_ADMIN = 'org.apache.hadoop.hdfs.tools.ECAdmin';

let server: HdfsServer;
let dir: string;
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'robust-directories-'));
  await writeFile(join(dir, 'policies.xml'), POLICY);
  const keys = `jceks://file${dir}/keys.jceks`;
  server = await startHdfs({ settings: { 'hadoop.security.key.provider.path': keys, 'fs.trash.interval': 60 } });
  await server.run('org.apache.hadoop.crypto.key.KeyShell', 'create', 'ours', '-provider', keys);
  // the NameNode reads the keys at startup
  await server.nameNode.kill();
  await server.nameNode.start();
  for (const path of ['/coded', '/zone']) await callNameNode(server.nameNode, 'PUT', `${path}?op=MKDIRS`);
  await server.run(EC_ADMIN, '-addPolicies', '-policyFile', join(dir, 'policies.xml'));
  await server.run(EC_ADMIN, '-enablePolicy', '-policy', 'XOR-1-1-64k');
  await server.run(EC_ADMIN, '-setPolicy', '-path', '/coded', '-policy', 'XOR-1-1-64k');
  await server.run('org.apache.hadoop.hdfs.tools.CryptoAdmin', '-createZone', '-keyName', 'ours', '-path', '/zone');
}, 200_000);
afterAll(async () => {
  await server?.stop();
  await rm(dir, { recursive: true, force: true });
});

async function open(path: string) {
  const settings = settingsOf({ nameNodes: [server.nameNode.httpAddress], user: 'root', path });
  const { store, warning } = await backendOf(settings, systemClock);
  const files = store as FileStore; // the HDFS backend always returns a FileStore
  files.workIn('c/tmp/1-1/');
  return { store: files, warning };
}

async function writeAllKinds(store: FileStore): Promise<void> {
  await store.append('c/log/first', 0, [Buffer.from('one')]);
  await store.append('c/log/second', 0, [Buffer.from('one,')]);
  await store.append('c/log/second', 4, [Buffer.from('two')]);
  await store.put('c/seg/whole', [Buffer.from('whole')], { uid: 'u', ifAbsent: true });
  const upload = await store.beginUpload('c/seg/streamed', { uid: 'u' });
  await store.completeUpload('c/seg/streamed', upload, [
    await store.putPart('c/seg/streamed', upload, 1, [Buffer.from('streamed')]),
  ]);
  expect(Buffer.from(await store.getRange('c/log/second', 2, 4)).toString()).toBe('e,tw');
  expect(Buffer.from(await store.getRange('c/seg/streamed', 2, 4)).toString()).toBe('ream');
}

async function statusOf(path: string): Promise<Record<string, unknown>> {
  const { body } = await callNameNode(server.nameNode, 'GET', `${path}?op=GETFILESTATUS`);
  // the response format documented by WebHDFS
  return (JSON.parse(body.toString()) as { FileStatus: Record<string, unknown> }).FileStatus;
}

test('an erasure-coded directory causes a warning; appendable files are replicated and the others erasure coded', async () => {
  const { store, warning } = await open('/coded');
  expect(await warning?.()).toMatch(/^\/coded is erasure coded/);
  await writeAllKinds(store);
  expect((await statusOf('/coded/c/log/second')).ecBit).toBeUndefined();
  for (const name of ['whole', 'streamed'])
    expect(await statusOf(`/coded/c/seg/${name}`)).toMatchObject({ ecBit: true, ecPolicy: 'XOR-1-1-64k' });
  store.close();
});

test('following the advice in the warning makes all new files replicated', async () => {
  await server.run(EC_ADMIN, '-setPolicy', '-replicate', '-path', '/coded');
  const { store, warning } = await open('/coded');
  expect(await warning?.()).toBeUndefined();
  await store.put('c/seg/later', [Buffer.from('whole')], { uid: 'u' });
  expect((await statusOf('/coded/c/seg/later')).ecBit).toBeUndefined();
  store.close();
});

test('reads and writes work in an encryption zone, and deletes bypass the trash', async () => {
  const { store, warning } = await open('/zone');
  expect(await warning?.()).toBeUndefined();
  await writeAllKinds(store);
  expect(await statusOf('/zone/c/log/second')).toMatchObject({ encBit: true });
  await store.delete('c/log/second');
  // an encryption zone is created with its own trash directory
  for (const trash of ['/user', '/zone/.Trash']) expect(await namesBelow(server.nameNode, trash)).toEqual([]);
  store.close();
});
