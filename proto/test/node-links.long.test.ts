import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { StorageError } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { encodeHeader, KIND } from '../src/frame.ts';
import { encodeHello, VERSIONS } from '../src/hello.ts';
import { bytes, LinkedNodes, text } from './cluster.ts';

const MiB = 1024 * 1024;
const pem = (name) =>
  readFileSync(fileURLToPath(new URL(`../../test/support/certificates/${name}.pem`, import.meta.url)));
const tls = (name, authority = 'authority') => ({ cert: pem(name), key: pem(`${name}-key`), ca: pem(authority) });

let nodes = new LinkedNodes();
beforeEach(() => {
  nodes = new LinkedNodes();
});
afterEach(() => nodes.close());

/** A handler that records requests and responds only when released. */
function blockingHandler() {
  const arrived = [];
  let release = () => {};
  const released = new Promise((resolve) => {
    release = () => resolve(undefined);
  });
  let onArrival = () => {};
  const first = new Promise((resolve) => {
    onArrival = () => resolve(undefined);
  });
  const handler = async (request) => {
    arrived.push(request.length);
    onArrival();
    await released;
    return bytes('done');
  };
  return { arrived, first, release, handler };
}

describe('Nodes', () => {
  it('call each other and themselves', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    for (const node of [one, two]) node.serve('echo', async (request, from) => bytes(`${from} ${text(request)}`));
    expect(text(await one.call(2, 'echo', bytes('a')))).toBe('1 a');
    expect(text(await two.call(1, 'echo', [bytes('b'), bytes('c')]))).toBe('2 bc');
    expect(text(await one.call(1, 'echo', bytes('d')))).toBe('1 d');
    const all = Array.from({ length: 500 }, (_, i) => `${i}`);
    const answers = await Promise.all(all.map((i) => one.call(2, 'echo', bytes(i))));
    expect(answers.map(text)).toEqual(all.map((i) => `1 ${i}`));
  });

  it('receive errors with all their fields', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const error = new StorageError('OFFSET_TRIMMED', 'it is gone', {
      where: 't/0',
      offsets: { start: 5, end: 9 },
      hint: 'Go on',
    });
    two.serve('fails', async () => {
      throw error;
    });
    two.serve('breaks', async () => {
      throw new TypeError('a bug');
    });
    const { code, message, offsets, hint, outcome, retryable } = error;
    await expect(one.call(2, 'fails', bytes(''))).rejects.toMatchObject({
      code,
      message,
      offsets,
      hint,
      outcome,
      retryable,
    });
    await expect(one.call(2, 'breaks', bytes(''))).rejects.toMatchObject({ code: 'IO_ERROR', outcome: 'unknown' });
    await expect(one.call(2, 'other', bytes(''))).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  });

  it('count as down for a service that they do not provide yet', async () => {
    let isRunning = false;
    const [one, two] = [await nodes.start(1), await nodes.start(2, { isRunning: () => isRunning })];
    two.serve('early', async (request) => request);
    expect(text(await one.call(2, 'early', bytes('a')))).toBe('a');
    await expect(one.call(2, 'late', bytes(''))).rejects.toMatchObject({ code: 'NODE_DOWN', retryable: true });
    isRunning = true;
    await expect(one.call(2, 'late', bytes(''))).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  });

  it('transfer large bodies intact, and small ones overtake them', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const order = [];
    two.serve('take', async (request) => {
      order.push(request.length);
      return request;
    });
    await one.call(2, 'take', bytes(''));
    const random = new SeededRandom(7);
    const large = Buffer.alloc(9 * MiB + 13).map(() => random.next() * 256);
    const [back] = await Promise.all([
      one.call(2, 'take', large, { bulk: false }),
      one.call(2, 'take', bytes('small')),
    ]);
    expect(Buffer.compare(back, large)).toBe(0);
    expect(order).toEqual([0, 5, large.length]);
    await expect(one.call(2, 'take', Buffer.alloc(32 * MiB))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  it.each([
    ['TCP', undefined],
    ['TLS', tls('server')],
  ])('keep requests intact while other requests reuse memory, over %s', async (_, tls) => {
    const [one, two] = [await nodes.start(1, { tls }), await nodes.start(2, { tls })];
    const patternOf = (length) => Buffer.alloc(length, `${length} `);
    const isIntact = (request) => patternOf(request.length).equals(request);
    const kept = [];
    const memory = [];
    two.serve('keep', async (request) => bytes(`${kept.push(request) > 0}`));
    two.serveBorrowed('borrow', async (request) => {
      memory.push(request.buffer);
      // other requests arrive meanwhile
      await two.call(1, 'wait', bytes(''));
      return bytes(`${isIntact(request)}`);
    });
    one.serve('wait', async () => []);
    const random = new SeededRandom(5);
    const send = async (service) => {
      for (let round = 0; round < 40; round++) {
        const body = patternOf(Math.floor(2 ** (10 + 11 * random.next())));
        const parts = [body.subarray(0, 7), body.subarray(7)];
        expect(text(await one.callWithParts(2, service, parts))).toBe('true');
      }
    };
    await Promise.all(['keep', 'borrow', 'borrow', 'borrow'].map(send));
    expect(kept.filter(isIntact)).toHaveLength(40);
    // pooled buffers are rounded up, which would waste memory for a request that is kept
    for (const { buffer, length } of kept)
      expect(buffer.byteLength).toBeLessThan(Math.max(length, Buffer.poolSize) + 1024);
    memory.length = 0;
    for (let round = 0; round < 2; round++) await one.call(2, 'borrow', patternOf(300_000));
    expect(memory[0] === memory[1]).toBe(true);
  });

  it('limit the bytes of requests in progress', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const { arrived, first, release, handler } = blockingHandler();
    two.serve('take', handler);
    const calls = [one.call(2, 'take', Buffer.alloc(20 * MiB)), one.call(2, 'take', Buffer.alloc(19 * MiB))];
    await first;
    const room = one.ready(2, 19 * MiB, { bulk: true });
    expect(room).toBeDefined();
    expect(one.ready(2, MiB, { bulk: true })).toBeUndefined();
    expect(arrived).toEqual([20 * MiB]);
    release();
    await Promise.all(calls);
    await room;
    expect(arrived).toEqual([20 * MiB, 19 * MiB]);
  });

  it('report outcome none if the peer is not listening, and unknown if it goes away during the call', async () => {
    const one = await nodes.start(1);
    await expect(one.call(2, 'take', bytes(''))).rejects.toMatchObject({ code: 'NODE_DOWN', outcome: 'none' });
    const two = await nodes.start(2);
    const { first, handler } = blockingHandler();
    two.serve('take', handler);
    await expect.poll(() => one.call(2, 'other', bytes('')).catch(({ code }) => code)).toBe('NOT_SUPPORTED');
    const call = one.call(2, 'take', bytes(''));
    const lost = expect(call).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
    await first;
    await two.close();
    await lost;
    await expect(one.call(2, 'take', bytes(''))).rejects.toMatchObject({ code: 'NODE_DOWN', outcome: 'none' });
    const again = await nodes.start(2);
    again.serve('take', async () => bytes('again'));
    await expect.poll(() => one.call(2, 'take', bytes('')).then(text, ({ code }) => code)).toBe('again');
  });

  it('cancel a call on timeout or abort, and notify the peer', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const ended = [];
    let onArrival = () => {};
    two.serve('wait', (request, _from, { signal }) => {
      onArrival();
      return new Promise((resolve) =>
        signal.addEventListener('abort', () => {
          ended.push(text(request));
          resolve(bytes(''));
        }),
      );
    });
    // connect first, so that the next call is sent immediately
    await expect(one.call(2, 'other', bytes(''))).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
    // long enough for the request to arrive on a busy machine
    await expect(one.call(2, 'wait', bytes('late'), { timeoutMs: 500 })).rejects.toMatchObject({ code: 'TIMEOUT' });
    const arrived = new Promise((resolve) => {
      onArrival = () => resolve(undefined);
    });
    const end = new AbortController();
    const call = one.call(2, 'wait', bytes('left'), { signal: end.signal });
    const left = expect(call).rejects.toMatchObject({ code: 'ABORTED', outcome: 'unknown' });
    await arrived;
    end.abort();
    await left;
    await expect.poll(() => ended).toEqual(['late', 'left']);
    await expect(one.call(2, 'wait', bytes(''), { signal: end.signal })).rejects.toMatchObject({ outcome: 'none' });
  });

  it('send one-way messages in order once they are connected', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    const got = [];
    two.receive('say', (message, from) => got.push(`${from} ${text(message)}`));
    await expect.poll(() => one.send(2, 'say', bytes('0'))).toBe(true);
    for (let i = 1; i < 100; i++) expect(one.send(2, 'say', bytes(`${i}`))).toBe(true);
    await expect.poll(() => got.length).toBe(100);
    expect(got).toEqual(Array.from({ length: 100 }, (_, i) => `1 ${i}`));
  });

  it('explain why they reject a peer', async () => {
    const one = await nodes.start(1);
    const other = await nodes.start(2, { cluster: 'other' });
    await expect(one.call(2, 'x', bytes(''))).rejects.toThrow(/node 1 is of cluster test, node 2 of another one/);
    nodes.addresses.set(3, nodes.addresses.get(2));
    await expect(other.call(3, 'x', bytes(''))).rejects.toThrow(/looks for node 3, and this is node 2/);
  });

  it('neither answer nor call a peer that does not know the secret', async () => {
    const one = await nodes.start(1);
    one.serve('echo', async (request) => request);
    for (const [id, secret] of [
      [2, 'a guess'],
      [3, ''],
    ]) {
      const stranger = await nodes.start(id, { secret });
      stranger.serve('echo', async (request) => request);
      await expect(stranger.call(1, 'echo', bytes(''))).rejects.toThrow(/know the secret/);
      await expect(one.call(id, 'echo', bytes(''))).rejects.toThrow(/know the secret/);
    }
    // a peer that sends a wrong proof without first checking the server's proof
    const { host, port } = nodes.addresses.get(1);
    const socket = connect(port, host);
    const self = { cluster: 'test', node: 4, session: 's' };
    for (const said of [{ to: 1, nonce: 'n' }, { proof: 'a guess' }]) {
      const body = encodeHello(self, said);
      socket.write(encodeHeader({ bytes: body.length, kind: KIND.hello, more: false, version: 0, correlation: 0 }));
      socket.write(body);
    }
    let received = '';
    socket.on('data', (data) => {
      received += data;
    });
    await once(socket, 'close');
    expect(received).toMatch(/does not know the secret/);
  });

  it('neither answer nor call a node that sends no claims, but answer it at an address', async () => {
    const one = await nodes.start(1, { peerCheck: { claims: () => ({}), refusal: () => undefined } });
    const two = await nodes.start(2);
    for (const links of [one, two]) links.serve('echo', async (request) => request);
    await expect(two.call(1, 'echo', bytes(''))).rejects.toThrow(/node 2 .* too old .* stop all nodes/);
    await expect(one.call(2, 'echo', bytes(''))).rejects.toThrow(/node 2 .* too old .* stop all nodes/);
    expect(text(await two.callAt(nodes.addresses.get(1), 'echo', bytes('hello')))).toBe('hello');
  });

  it('report an incompatible protocol version', async () => {
    await nodes.start(1);
    const { host, port } = nodes.addresses.get(1);
    const socket = connect(port, host);
    const hello = JSON.parse(text(encodeHello({ cluster: 'test', node: 2, session: 's' }, { to: 1 })));
    const body = bytes(JSON.stringify({ ...hello, lowest: VERSIONS.highest + 1, highest: VERSIONS.highest + 2 }));
    socket.write(encodeHeader({ bytes: body.length, kind: KIND.hello, more: false, version: 0, correlation: 0 }));
    socket.write(body);
    const [answer] = await once(socket, 'data');
    expect(text(answer)).toMatch(/node 2 speaks versions 2 to 3, node 1 1 to 1.*Upgrade the older/);
    await once(socket, 'close');
  });

  it('accept only TLS peers whose certificate is signed by the authority', async () => {
    const one = await nodes.start(1, { tls: tls('server') });
    const two = await nodes.start(2, { tls: tls('renewed') });
    two.serve('echo', async (request) => request);
    expect(text(await one.call(2, 'echo', bytes('secret')))).toBe('secret');
    const stranger = await nodes.start(3, { tls: tls('stranger', 'stranger-authority') });
    const plain = await nodes.start(4);
    for (const node of [stranger, plain])
      await expect(node.call(2, 'echo', bytes(''))).rejects.toMatchObject({ code: 'NODE_DOWN' });
    await expect(one.call(4, 'echo', bytes(''))).rejects.toMatchObject({ code: 'NODE_DOWN' });
  });

  it('close a connection whose TLS handshake times out', async () => {
    await nodes.start(1, { tls: tls('server') });
    const { setTimeout } = Socket.prototype;
    const shortTimeout = vi.spyOn(Socket.prototype, 'setTimeout').mockImplementation(function (ms, callback) {
      return setTimeout.call(this, Math.min(ms, 1), callback);
    });
    onTestFinished(() => shortTimeout.mockRestore());
    const silent = connect(nodes.addresses.get(1)).resume();
    await once(silent, 'close');
    expect(silent.readableEnded).toBe(true);
  });

  it('disconnect a peer that sends garbage, and keep serving', async () => {
    const [one, two] = [await nodes.start(1), await nodes.start(2)];
    two.serve('echo', async (request) => request);
    const { host, port } = nodes.addresses.get(2);
    const random = new SeededRandom(3);
    const greeting = encodeHello({ cluster: 'test', node: 9, session: 's' }, { to: 2, nonce: 'n' });
    const header = (kind, length, more = false) =>
      encodeHeader({ bytes: length, kind, more, version: 1, correlation: 1 + Math.floor(random.next() * 3) });
    for (let round = 0; round < 40; round++) {
      const socket = connect(port, host);
      socket.on('error', () => {});
      const isGreeted = round % 2 === 0;
      if (isGreeted) socket.write(Buffer.concat([header(KIND.hello, greeting.length), greeting]));
      for (let part = 0; part < 20; part++) {
        const noise = Buffer.from(Array.from({ length: Math.floor(random.next() * 40) }, () => random.next() * 256));
        const kind = 1 + Math.floor(random.next() * 8);
        socket.write(Buffer.concat([header(kind, noise.length, random.next() < 0.3), noise]));
      }
      socket.write('GET / HTTP/1.1\r\n\r\n');
      socket.resume();
      await once(socket, 'close');
    }
    expect(text(await one.call(2, 'echo', bytes('still here')))).toBe('still here');
  });

  it('time out on a peer that accepts the connection but never responds', async () => {
    const one = await nodes.start(1);
    const mute = createServer(() => {});
    mute.listen(0, '127.0.0.1');
    await once(mute, 'listening');
    nodes.addresses.set(2, mute.address());
    await expect(one.call(2, 'x', bytes(''), { timeoutMs: 30 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      outcome: 'none',
    });
    mute.close();
  });
});
