import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { PassThrough, Writable } from 'node:stream';
import { CorkedWriter, type Deadline, DeadlineSweep, TickBudget } from '@robustmq/broker-common/internal/net';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { describe, expect, onTestFinished, test } from 'vitest';
import { HandshakeScheduler } from '../src/net/handshake-scheduler.ts';
import { TcpListener } from '../src/net/tcp-listener.ts';

describe('the corked writer', () => {
  test('writes the packets of one tick together, and counts pending bytes', async () => {
    const writes: string[] = [];
    const socket = new Writable({
      write: (chunk, _encoding, done) => {
        writes.push(String(chunk));
        done();
      },
    });
    const writer = new CorkedWriter(socket);
    for (const text of ['a', 'b', 'c']) writer.write(Buffer.from(text));
    expect([writer.backlog, writes]).toEqual([3, []]);
    await new Promise((resolve) => setImmediate(resolve));
    expect([writer.backlog, writes]).toEqual([0, ['abc']]);
  });

  test('preserves order between packets built in place and packets passed in', () => {
    const socket = new PassThrough();
    const writer = new CorkedWriter(socket);
    let expected = '';
    for (let turn = 0; turn < 3; turn++) {
      for (let at = 0; at < 500; at++) {
        const text = `${turn}.${at};`;
        expected += text;
        if (at % 7 === 0) writer.write(Buffer.from(text));
        else {
          const place = writer.claim(text.length);
          writer.page.write(text, place);
        }
      }
      writer.flush();
    }
    expect(String(socket.read(socket.readableLength))).toBe(expected);
  });

  test('does not concatenate large chunks', async () => {
    const socket = new PassThrough({ highWaterMark: 1_000_000 });
    const writer = new CorkedWriter(socket);
    const large = Buffer.alloc(100_000, 'x');
    writer.write(Buffer.from('head'));
    writer.write(large);
    writer.flush();
    expect(socket.writableLength + socket.readableLength).toBe(100_004);
    expect(socket.read(4)?.toString()).toBe('head');
  });

  test('sends each socket its own bytes, also when its peer reads late', async () => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const pairs = [];
    for (let at = 0; at < 4; at++) {
      const peer = connect(server.address().port, '127.0.0.1');
      const [socket] = await once(server, 'connection');
      pairs.push({ peer, socket, writer: new CorkedWriter(socket) });
    }
    const sent = Array.from({ length: 200 }, (_, turn) => Buffer.alloc(40_000, turn));
    for (const bytes of sent)
      for (const [at, { writer }] of pairs.entries()) {
        for (const chunk of [Buffer.of(at), bytes]) writer.write(chunk);
        writer.flush();
      }
    for (const [at, { peer, socket }] of pairs.entries()) {
      socket.end();
      const got = Buffer.concat(await peer.toArray());
      expect(got.equals(Buffer.concat(sent.flatMap((bytes) => [Buffer.of(at), bytes])))).toBe(true);
    }
    server.close();
  });

  test('writes nothing to a destroyed socket', () => {
    const socket = new PassThrough();
    const writer = new CorkedWriter(socket);
    writer.write(Buffer.from('late'));
    socket.destroy();
    writer.flush();
    expect(writer.backlog).toBe(0);
  });
});

test('a burst of tasks runs a few per tick, in order', async () => {
  const budget = new TickBudget(3);
  const done: number[] = [];
  for (let at = 0; at < 8; at++) budget.run(() => done.push(at));
  expect(done).toEqual([0, 1, 2]);
  const seen: number[] = [];
  while (done.length < 8) {
    await new Promise((resolve) => setImmediate(resolve));
    seen.push(done.length);
  }
  budget.run(() => done.push(8));
  while (done.length < 9) await new Promise((resolve) => setImmediate(resolve));
  expect(done).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
  expect(seen).toContain(6);
});

test('tasks of different sizes share the budget of a tick by size, and wait in order', async () => {
  const budget = new TickBudget(100);
  const done: string[] = [];
  const ran = Object.entries({ a: 80, b: 300, c: 1, d: 1 }).map(([name, amount]) =>
    budget.run(() => done.push(name), amount),
  );
  expect([ran, done]).toEqual([
    [true, true, false, false],
    ['a', 'b'],
  ]);
  while (done.length < 4) await new Promise((resolve) => setImmediate(resolve));
  expect(done).toEqual(['a', 'b', 'c', 'd']);
});

test('handshakes get as much event loop time as all other work, and at least one task per tick', async () => {
  let now = 0;
  const scheduler = new HandshakeScheduler({ monotonic: () => now });
  const tasksDoneIn = async (turns, othersMs) => {
    let done = 0;
    for (let at = 0; at < 100; at++)
      scheduler.run(() => {
        now += 1;
        done++;
      });
    for (let turn = 0; turn < turns; turn++) {
      await new Promise((resolve) => setImmediate(resolve));
      now += othersMs;
    }
    const inTurns = done;
    while (done < 100) await new Promise((resolve) => setImmediate(resolve));
    await new Promise((resolve) => setImmediate(resolve));
    return inTurns;
  };
  expect(await tasksDoneIn(10, 0)).toBe(10);
  expect(await tasksDoneIn(10, 5)).toBe(1 + 9 * 5);
  expect(await tasksDoneIn(10, 1000)).toBe(1 + 9 * 8);
});

describe('the deadline sweep', () => {
  test('fires each deadline when due, follows changes to it, and has no timer when there are none', async () => {
    const clock = new VirtualClock();
    const sweep = new DeadlineSweep(clock, 500);
    const expiredNames: string[] = [];
    const deadline = (name: string, dueAt: number): Deadline & { dueAt: number } => {
      const made = {
        dueAt,
        expired: () => {
          expiredNames.push(name);
          sweep.delete(made);
        },
      };
      sweep.add(made);
      return made;
    };
    deadline('first', 1000);
    const moved = deadline('second', 1000);
    deadline('never', Number.POSITIVE_INFINITY);
    await clock.advance(900);
    moved.dueAt = 3000;
    await clock.advance(600);
    expect(expiredNames).toEqual(['first']);
    await clock.advance(2000);
    expect(expiredNames).toEqual(['first', 'second']);
    expect(clock.pending).toBe(1);
  });
});

test.runIf(process.platform === 'linux')('TCP keepalive is enabled on client connections', async () => {
  const at = { protocol: 'test', host: '127.0.0.1', port: 0, setting: 'test' };
  const listener = await TcpListener.bind({ ...at, connection: (socket) => socket.resume() });
  const client = connect(listener.port, at.host);
  onTestFinished(() => {
    client.end();
    listener.stop();
  });
  // Matches a row of /proc/net/tcp: local port, remote address, state 01 (established), queue sizes, timer 02
  // (keepalive).
  const line = new RegExp(`:0*${listener.port.toString(16)} \\S+ 01 \\S+ 02:`, 'i');
  await expect.poll(() => readFileSync('/proc/net/tcp', 'utf8'), { timeout: 20_000 }).toMatch(line);
});
