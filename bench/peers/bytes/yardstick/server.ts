#!/usr/bin/env node
/**
 * What Node can do with bytes: a Kafka broker that allocates no buffer for records. It checks each batch's CRC, record
 * lengths and sequence, syncs a log before it answers, and copies the batches to a file for each partition. It has no
 * recovery, rights, sessions, TLS or replicas, takes one topic in a Produce or Fetch, and exits on any invalid input.
 * It starts like `robust-server start --json --data FOLDER`, and needs a file system that accepts O_DIRECT.
 */
import { type AddressInfo, createServer } from 'node:net';
import { Admin, API } from './admin.ts';
import { serve } from './connection.ts';
import { fetch } from './fetch.ts';
import { produce } from './produce.ts';
import { Store } from './store.ts';
import type { Answer, Reader } from './wire.ts';

const store = new Store(process.argv[process.argv.indexOf('--data') + 1]);
const server = createServer({ noDelay: true, pauseOnConnect: true }, (socket) => serve(socket, store.log, handle));
const port = (): number => (server.address() as AddressInfo).port; // it listens on TCP
const admin = new Admin(store, port);
server.listen(0, '127.0.0.1', () => console.log(JSON.stringify({ listeners: [{ protocol: 'kafka', port: port() }] })));

function handle(request: Reader, end: number, answer: Answer): void {
  const key = request.int16();
  const version = request.int16();
  const id = request.int32();
  request.string(); // client id
  if (key === API.produce) produce(store, request, end, id, answer);
  else if (key === API.fetch) fetch(store, request, id, answer);
  else admin.handle(key, version, request, id, answer);
}
