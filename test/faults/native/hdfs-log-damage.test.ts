import { join } from 'node:path';
import { decodeRecords, forEachBatch, type Shard, type StorageError } from '@robustmq/core';
import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { inFolder } from '../../../server/test/support/node-fixture.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { bytesOf, callNameNode, namesBelow, put } from '../../support/servers/hdfs-request.ts';
import { type HdfsServer, startHdfs } from '../../support/servers/hdfs-server.ts';
import { batch, configure, type Damage, readyz, valuesOf, whileRunning } from './bad-store.ts';
import { hdfsSettings } from './hdfs-lake.ts';
import { Log, shardOf } from './stress.ts';

const USER = 'root';
/** Each record is acknowledged before the next is sent, so each is a separate append to the log file. */
const RECORDS = 30;
const TOPICS = ['lake', 'elsewhere'];
const recordOf = (i: number): string => `${i}-`.padEnd(1000, 'x');

let server: HdfsServer;
beforeAll(async () => {
  server = await startHdfs();
});
afterAll(() => server?.stop());

/** The log files below a path, from all runs of the node. */
async function logFiles(path: string): Promise<string[]> {
  return (await namesBelow(server.nameNode, path))
    .filter((name) => /~log~/.test(name))
    .map((name) => `${path}/${name}`);
}

async function damageFile(path: string, damage: Damage): Promise<void> {
  if (damage === 'deleted') {
    const { body } = await callNameNode(server.nameNode, 'DELETE', `${path}?op=DELETE&user.name=${USER}`);
    expect(body.toString()).toContain('true');
    return;
  }
  const before = await bytesOf(server.nameNode, path, `&user.name=${USER}`);
  // damage a record: the bytes between two appends are only there for human readers
  const middle = before.indexOf(recordOf(RECORDS / 2)) + 10;
  const after = damage === 'cut short' ? before.subarray(0, middle) : before.with(middle, 4 ^ (before[middle] ?? 0));
  expect(await put(server.nameNode, path, after, { overwrite: true, user: USER })).toBe('created');
}

/** Starts a node as a user would, and kills it when each topic has acknowledged records that exist only in the log. */
async function writeThenKill(cwd: string): Promise<void> {
  const node = new ServerProcess({ data: join(cwd, 'data'), config: join(cwd, 'robust.yaml'), cwd });
  try {
    await node.ready();
    const brokers = [`127.0.0.1:${node.ports.kafka}`];
    const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer();
    await producer.connect();
    for (let i = 0; i < RECORDS; i++)
      for (const topic of TOPICS)
        await producer.send({ topic, acks: -1, messages: [{ partition: 0, value: recordOf(i) }] });
    await producer.disconnect();
  } finally {
    await node.kill();
  }
}

/** Reads from the start as far as possible. Returns the values and the error that stopped the read, if any. */
async function readUntilError(shard: Shard): Promise<{ readonly values: string[]; readonly error: unknown }> {
  const values: string[] = [];
  try {
    for (let from = 0; ;) {
      const { chunks, next } = await shard.read(from, { maxBytes: 1000 });
      if (next === from) return { values, error: undefined };
      for (const chunk of chunks)
        forEachBatch(chunk, (header, position) => {
          for (const { offset, value } of decodeRecords(chunk.subarray(position, position + header.bytes)))
            values[offset] = Buffer.from(value ?? '').toString();
        });
      from = next;
    }
  } catch (error) {
    return { values, error };
  }
}

describe('A log file with the only copy of acknowledged records that was externally', () => {
  test.each([
    ['deleted', 'SEGMENT_LOST'],
    ['cut short', 'CORRUPT'],
    ['changed in one bit', 'CORRUPT'],
  ] as const satisfies [Damage, string][])(
    '%s while the node was down is reported as %s, and other topics keep working',
    async (damage, code) => {
      await inFolder(async (cwd) => {
        const path = `/log-${damage.replaceAll(' ', '-')}`;
        await configure(cwd, hdfsSettings(server, { path, patienceMs: '1s' }));
        await writeThenKill(cwd);
        const files = await logFiles(path);
        expect(files).toHaveLength(1);
        await damageFile(files[0] ?? '', damage);
        const log = new Log();
        await whileRunning(
          cwd,
          async (node) => {
            const lake = await shardOf(node, 'lake');
            const { values, error } = await readUntilError(lake);
            expect(error).toMatchObject({ code, where: expect.any(String), hint: expect.any(String) });
            expect(values.length).toBeLessThan(RECORDS);
            expect(values).toEqual(values.map((_, i) => recordOf(i)));
            for (const report of [await readyz(node), log.text]) {
              expect(report).toMatch(code);
              expect(report).toContain((error as StorageError).hint); // the hint exists, as asserted above
            }
            await expect(lake.append([batch('more')])).rejects.toMatchObject({ code });
            // topics on other engines, and topics without data in that file, keep working
            const elsewhere = await shardOf(node, 'elsewhere');
            expect(await valuesOf(elsewhere)).toEqual(Array.from({ length: RECORDS }, (_, i) => recordOf(i)));
            expect(await elsewhere.append([batch('more')])).toMatchObject({ base: RECORDS });
            await node.storage.createTopic('lake2', { overrides: { engine: 'lake' } });
            expect(await (await shardOf(node, 'lake2')).append([batch('b')])).toMatchObject({ base: 0 });
            // once an operator accepts the loss, appends continue after the last acknowledged offset
            const [lost] = await node.storage.acceptLosses('lake');
            expect(lost).toMatchObject({ shard: 0, end: expect.any(Number) });
            const { base } = await lake.append([batch('after')]);
            expect(base).toBeGreaterThanOrEqual(RECORDS);
            expect((await lake.read(base, { maxBytes: 1000 })).next).toBe(base + 1);
          },
          log,
        );
      });
    },
  );
});
