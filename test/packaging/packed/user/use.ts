// A TypeScript program that uses the packages as libraries: batches, the conformance suite and a node.
import assert from 'node:assert/strict';
import { judge, loadSubject, prove, type Verdict } from '@robustmq/conformance';
import { decodeRecords, encodeBatch, type StoredRecord, silentLogger } from '@robustmq/core';
import { nodeConfig, type RunningNode, startNode } from '@robustmq/server';

const batch: Uint8Array = encodeBatch([{ timestamp: 0, key: null, value: Buffer.from('one') }]);
const records: readonly StoredRecord[] = decodeRecords(batch);
assert.equal(Buffer.from(records[0]?.value ?? []).toString(), 'one');

const subject = await loadSubject('./engine.js', { cwd: import.meta.dirname });
const verdict: Verdict = judge(await prove(subject, { only: ['SHARD-001', 'SHARD-070'] }));
assert.deepEqual([verdict.failures, verdict.passed.length > 0], [[], true]);

const sets = ['admin.port=0', 'brokers.mqtt.port=0', 'brokers.kafka.port=0', 'data=./as-a-library'];
const node: RunningNode = await startNode(await nodeConfig({ sets }), { logger: silentLogger });
assert.equal(node.listeners().length, 3);
await node.stop();
