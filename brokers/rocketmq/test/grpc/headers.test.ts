/** Tests code that depends on a private field of grpc-js. Any new version of grpc-js must pass these. */
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { sanitizeHeaders } from '../../src/grpc/headers.ts';

function server() {
  const made = new Server();
  made.createConnectionInjector(ServerCredentials.createInsecure());
  onTestFinished(() => made.forceShutdown());
  return made;
}

test('headers are sanitized before grpc-js sees them', () => {
  const grpc = server();
  sanitizeHeaders(grpc);
  const [http2] = grpc.http2Servers.keys();
  const [first, ...own] = http2.listeners('stream');
  const headers = { ':path': '/', authorization: 'pässword', other: 'ü', 'grpc-timeout': '8760H' };
  first(undefined, headers);
  expect([headers, own.length]).toEqual([{ ':path': '/', authorization: 'p?ssword' }, 1]);
});

test.each([undefined, new Map(), new Map([['a name', {}]])])('a grpc-js whose field is %o is refused', (field) => {
  expect(() => sanitizeHeaders({ http2Servers: field })).toThrow(expect.objectContaining({ code: 'NOT_SUPPORTED' }));
});
