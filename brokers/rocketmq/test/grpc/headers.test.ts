/** Tests code that depends on a private field of grpc-js. Any new version of grpc-js must pass these. */
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { sanitizeHeaders } from '../../src/grpc/headers.ts';

function server() {
  const grpcServer = new Server();
  grpcServer.createConnectionInjector(ServerCredentials.createInsecure());
  onTestFinished(() => grpcServer.forceShutdown());
  return grpcServer;
}

test('headers are sanitized before grpc-js sees them', () => {
  const grpc = server();
  sanitizeHeaders(grpc);
  const [http2] = grpc.http2Servers.keys();
  const [first, ...grpcListeners] = http2.listeners('stream');
  const headers = { ':path': '/', authorization: 'pässword', other: 'ü', 'grpc-timeout': '8760H' };
  first(undefined, headers);
  expect([headers, grpcListeners.length]).toEqual([{ ':path': '/', authorization: 'p?ssword' }, 1]);
});

test.each([undefined, new Map(), new Map([['a name', {}]])])(
  'a grpc-js version whose http2Servers field is %o is refused',
  (field) => {
    expect(() => sanitizeHeaders({ http2Servers: field })).toThrow(expect.objectContaining({ code: 'NOT_SUPPORTED' }));
  },
);
