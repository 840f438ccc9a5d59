import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { expect, it } from 'vitest';
import { SocketPort } from '../../src/net/socket-port.ts';
import { TurnWriter } from '../../src/net/turn-writer.ts';
import { ResponseBuffers } from '../../src/response-buffers.ts';
import { CoreClient, settled } from '../support/core-client.ts';

/** A socket that records the number of chunks in each write. On a real socket, each write would be a system call. */
class CountingSocket extends Duplex {
  readonly calls: number[] = [];

  override _read(): void {}

  override _write(_: Buffer, __: BufferEncoding, done: () => void): void {
    this.calls.push(1);
    done();
  }

  override _writev(chunks: { chunk: Buffer }[], done: () => void): void {
    this.calls.push(chunks.length);
    done();
  }
}

it('a socket gets one write for the responses of a callback and its promises', async () => {
  const { services } = new CoreClient();
  const socket = new CountingSocket();
  // the port uses only the stream methods of a socket
  const port = new SocketPort(socket as unknown as Socket, services, new TurnWriter());
  for (let i = 0; i < 10; i++) port.write([Buffer.from('head'), Buffer.from('tail')], 0);
  await Promise.resolve();
  port.write([Buffer.from('late in the same turn')], 0);
  expect(socket.calls).toEqual([]);
  await settled();
  expect(socket.calls).toEqual([21]);
  port.write([Buffer.from('next turn')], 0);
  await settled();
  expect(socket.calls).toEqual([21, 1]);
});

it('responses go out before the event loop reads further requests', async () => {
  const socket = new CountingSocket();
  const port = new SocketPort(socket as unknown as Socket, new CoreClient().services, new TurnWriter());
  // the write-ahead log reports in one immediate, and the next iteration reads before it runs further ones
  setImmediate(() => port.write([Buffer.from('response')], 0));
  expect(await new Promise((resolve) => setImmediate(() => resolve([...socket.calls])))).toEqual([1]);
});

it('record bytes are held until they are written or the socket closes', async () => {
  const { services } = new CoreClient();
  const socket = new CountingSocket();
  const port = new SocketPort(socket as unknown as Socket, services, new TurnWriter());
  services.output.hold(70);
  port.write([Buffer.alloc(70)], 70);
  await settled();
  expect(services.output.held).toBe(0);
});

/** A port with a response in pooled memory, on a socket that completes a write only when the test says so. */
function stalledResponse(settings = {}) {
  const { services } = new CoreClient({ settings });
  const { output } = services;
  const pending = [];
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => pending.push(done) });
  const buffers = new ResponseBuffers(output.pool);
  const records = buffers.allocate(Buffer.allocUnsafe, 65_536);
  buffers.adopt(records);
  output.hold(records.length);
  new SocketPort(socket, services, new TurnWriter()).write([records], records.length, true, buffers);
  const complete = async () => {
    while (pending.length > 0) pending.shift()();
    await settled();
  };
  return { output, socket, complete };
}

it('the buffers of a response return to the pool once the socket has written it', async () => {
  const { output, complete } = stalledResponse();
  await settled();
  expect([output.held, output.pool.freeBytes]).toEqual([65_536, 0]);
  await complete();
  expect([output.held, output.pool.freeBytes]).toEqual([0, 65_536]);
});

it('the buffers of a response do not return from a destroyed socket', async () => {
  const { output, socket, complete } = stalledResponse();
  socket.destroy();
  await complete();
  expect(output.pool.freeBytes).toBe(0);
});

it('free buffers give way to responses, so that both stay within `maxResponseBytes`', async () => {
  const { output, complete } = stalledResponse({ maxResponseBytes: 100_000 });
  await complete();
  output.hold(30_000);
  expect(output.pool.freeBytes).toBe(65_536);
  output.hold(10_000);
  expect(output.pool.freeBytes).toBe(0);
});
