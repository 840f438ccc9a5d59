import { encodeBatch, StorageError } from '@robustmq/core';
import { decodeNodeMessage, encodeNodeMessage } from '@robustmq/core/internal/runtime';
import { LocalNodes, VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { AppendEncoder, decodeAppends } from '../src/replica/append-message.ts';
import { nextOf } from '../src/replica/batches.ts';
import { holdBatch } from '../src/replica/held-batches.ts';
import { RemoteReplica } from '../src/replica/remote-replica.ts';
import { serveReplica } from '../src/replica/serve-replica.ts';
import { AppendWindow } from '../src/writer/append-window.ts';

const batchAt = (baseOffset, bytes = 10) =>
  Buffer.from(encodeBatch([{ key: null, value: Buffer.alloc(bytes, baseOffset), timestamp: 0 }], { baseOffset }));

/** A connection to a replica that accepts all appends except those to the copy `fenced`. */
function connectToReplica() {
  const clock = new VirtualClock();
  const network = new LocalNodes(clock);
  const peer = { requests: [], stored: new Map(), disk: Promise.resolve() };
  serveReplica(network.of(2), 'journal', {
    async append({ copy }, _options, batches) {
      if (copy === 'fenced') throw new StorageError('FENCED', 'Term 1 is over');
      await peer.disk;
      peer.stored.set(copy, Buffer.concat(batches));
      return { end: nextOf(batches.at(-1)) };
    },
  });
  const call = (service, parts, options) => {
    const request = Buffer.concat(parts);
    peer.requests.push({ service, request, parts });
    return network.of(1).call(2, service, request, options);
  };
  const remote = new RemoteReplica({ call, service: 'journal' });
  const append = (copy, batch) =>
    remote.append({ copy, storage: 'disk' }, { term: 1, base: 0, committed: 0 }, [batch]).then(
      ({ end }) => end,
      ({ code }) => code,
    );
  return { peer, clock, call, append };
}

const NO_LISTENER = { written() {}, failed() {} };

describe('Appends to copies on the same node', () => {
  test('share a request, and each gets its own result', async () => {
    const { peer, append } = connectToReplica();
    const damaged = batchAt(0).fill(9, 70);
    const sent = [
      append('a', batchAt(2 ** 40)),
      append('fenced', batchAt(0)),
      append('b', damaged),
      append('ü', batchAt(4)),
    ];
    expect(await Promise.all(sent)).toEqual([2 ** 40 + 1, 'FENCED', 'BATCH_INVALID', 5]);
    expect([...peer.stored.keys()]).toEqual(['a', 'ü']);
    expect(peer.requests).toHaveLength(1);
  });

  test('arrive intact at any size, even if their buffers are reused while they wait', async () => {
    const { peer, clock, append } = connectToReplica();
    const { promise, resolve } = Promise.withResolvers();
    peer.disk = promise;
    const sizes = [1, 1, 1, 200_000, 100_000, 3_000_000, 1, 1];
    const sent = [];
    for (const [at, size] of sizes.entries()) {
      const batch = batchAt(at, size);
      sent.push(append(`${at}`, batch));
      batch.fill(0);
      await clock.advance(1);
    }
    resolve();
    expect(await Promise.all(sent)).toEqual(sizes.map((_, at) => at + 1));
    for (const [at, size] of sizes.entries()) expect(peer.stored.get(`${at}`).equals(batchAt(at, size))).toBe(true);
    expect(peer.requests.length).toBeLessThan(sizes.length);
  });

  test('all time out when the node does not respond, including those still queued', async () => {
    const { peer, clock, append } = connectToReplica();
    peer.disk = new Promise(() => {});
    const sent = [];
    for (; sent.length < 9; await clock.advance(1)) sent.push(append('a', batchAt(0)));
    await clock.advance(2000);
    expect(new Set(await Promise.all(sent))).toEqual(new Set(['TIMEOUT']));
  });

  test('are also accepted one at a time, as the last release sends them to a node that was starting', async () => {
    const { peer, call } = connectToReplica();
    const head = { what: 'append', copy: 'a', storage: 'disk', term: 1, base: 0, committed: 0 };
    const response = await call('journal', encodeNodeMessage(head, [batchAt(0)]), { timeoutMs: 1000 });
    expect([decodeNodeMessage(response).json, peer.stored.get('a')]).toEqual([{ end: 1 }, batchAt(0)]);
  });

  test('are refused when the request is truncated', () => {
    const encoder = new AppendEncoder();
    const fields = { copy: 'a', storage: 'disk', term: 3, base: 2, committed: 1 };
    encoder.add(fields, fields, [batchAt(2)]);
    const request = Buffer.concat(encoder.take());
    expect(decodeAppends(request)).toEqual([{ ...fields, batches: batchAt(2) }]);
    for (let length = 1; length < request.length; length++)
      expect(() => decodeAppends(request.subarray(0, length))).toThrow('is truncated');
  });
});

describe('A large batch', () => {
  const BYTES = 100_000;

  /** Sends one append to two replicas, and acknowledges it while the second is still waiting for its disk. */
  async function acknowledgedByOne() {
    const [fast, slow] = [connectToReplica(), connectToReplica()];
    const disk = Promise.withResolvers();
    slow.peer.disk = disk.promise;
    const window = new AppendWindow();
    const batch = batchAt(1, BYTES);
    window.add({ batches: [batch], base: 1, next: 2, bytes: batch.length }, NO_LISTENER);
    const [first, late] = [fast, slow].map(({ append }) => append('a', window.from(1)[0]));
    await first;
    window.settle(2, 2);
    batch.fill(0);
    const [shared, sent] = [fast, slow].map(({ peer }) => peer.requests[0].parts[1]);
    return { shared, sent, late, disk, clock: slow.clock };
  }

  const nextCopy = () => holdBatch(batchAt(2, BYTES));

  test('is copied once for all replicas, and its memory is reused after the last response', async () => {
    const { shared, sent, late, disk } = await acknowledgedByOne();
    expect(sent === shared).toBe(true);
    expect(nextCopy().buffer === shared.buffer).toBe(false);
    expect(sent.equals(batchAt(1, BYTES))).toBe(true);
    disk.resolve();
    await late;
    expect(nextCopy().buffer === shared.buffer).toBe(true);
  });

  test('stays intact after a timeout, since a socket may still send it', async () => {
    const { sent, late, clock } = await acknowledgedByOne();
    await clock.advance(2000);
    expect(await late).toBe('TIMEOUT');
    nextCopy();
    expect(sent.equals(batchAt(1, BYTES))).toBe(true);
  });

  test('stays intact while it is retained for a replica that has not been sent it', async () => {
    const window = new AppendWindow();
    const batch = batchAt(1, BYTES);
    window.add({ batches: [batch], base: 1, next: 2, bytes: batch.length }, NO_LISTENER);
    await connectToReplica().append('a', window.from(1)[0]);
    window.settle(2, 1);
    batch.fill(0);
    nextCopy();
    const [retained] = window.from(1);
    expect(retained.equals(batchAt(1, BYTES))).toBe(true);
    window.settle(2, 2);
    expect(nextCopy().buffer === retained.buffer).toBe(true);
  });
});

describe('Data acknowledged before a replica received it', () => {
  /** Three appends of two batches each. */
  function windowOf(valueBytes) {
    const window = new AppendWindow();
    const all = [0, 1, 2, 3, 4, 5].map((at) => batchAt(at, valueBytes));
    for (const base of [0, 2, 4])
      window.add({ batches: all.slice(base, base + 2), base, next: base + 2, bytes: 2 * all[0].length }, NO_LISTENER);
    return { window, all };
  }

  test('is copied and retained, in whole appends, until it is sent', () => {
    const { window, all } = windowOf(10);
    window.settle(4, 2);
    for (const batch of all.slice(0, 4)) batch.fill(0);
    expect(window.from(2)).toEqual([2, 3, 4, 5].map((at) => batchAt(at)));
    expect([window.from(0), window.from(3)]).toEqual([undefined, undefined]);
    window.settle(4, 6);
    expect(window.from(2)).toBeUndefined();
  });

  test('is released when the replica is far behind', () => {
    const { window } = windowOf(600_000);
    window.settle(6, 0);
    expect([0, 2, 4].filter((at) => window.from(at) !== undefined)).toEqual([]);
  });
});
