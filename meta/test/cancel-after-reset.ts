/**
 * Ends an etcd watch as soon as another call fails. The server resets that call while its request is still being sent.
 * A fault here spins in native code, so the test runs this as a program.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { systemClock } from '@robustmq/core';
import { EtcdConnection } from '../src/etcd/connection.ts';

const [RST_STREAM, SETTINGS, WINDOW_UPDATE] = [3, 4, 8];
const INTERNAL_ERROR = 2;
const WINDOW_BYTES = 65_535;
const [CONNECTION, LARGE_CALL] = [0, 3];

function frame(type, stream, value) {
  const bytes = Buffer.alloc(value === undefined ? 9 : 13);
  bytes.writeUIntBE(bytes.length - 9, 0, 3);
  bytes[3] = type;
  bytes.writeUInt32BE(stream, 5);
  if (value !== undefined) bytes.writeUInt32BE(value, 9);
  return bytes;
}

const server = createServer().listen(0, '127.0.0.1');
await once(server, 'listening');
const endpoints = [`http://127.0.0.1:${server.address().port}`];
const etcd = new EtcdConnection({ endpoints }, { clock: systemClock, key: 'k' });
const stop = new AbortController();
const key = Buffer.from('k');
const watched = Array.fromAsync(etcd.watch({ key, start_revision: 1 }, stop.signal)).catch((error) => error.details);
const [socket] = await once(server, 'connection');
socket.write(frame(SETTINGS, CONNECTION));
etcd.call('KV/Range', { key: Buffer.alloc(2 * WINDOW_BYTES) }).catch(() => stop.abort());
while (socket.bytesRead < WINDOW_BYTES) await once(socket, 'data');
// Node guards against the fault unless it has a write scheduled
await new Promise(setImmediate);
etcd.call('KV/Range', { key }).catch(() => {});
const windows = [CONNECTION, LARGE_CALL].map((stream) => frame(WINDOW_UPDATE, stream, 4 * WINDOW_BYTES));
socket.write(Buffer.concat([...windows, frame(RST_STREAM, LARGE_CALL, INTERNAL_ERROR)]));
console.log(await watched);
process.exit(0);
