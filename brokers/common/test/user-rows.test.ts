import { expect, test } from 'vitest';
import { userCodec } from '../src/access/rows.ts';

test('the keys of a user pin no larger buffer', () => {
  const keys = { salt: Buffer.alloc(16), iterations: 4096, storedKey: Buffer.alloc(32), serverKey: Buffer.alloc(32) };
  const row = userCodec.encode({ role: 'admin', keys: { 'SCRAM-SHA-256': keys } });
  const read = userCodec.decode(row, 'user/a').keys['SCRAM-SHA-256'];
  expect([read?.salt, read?.storedKey, read?.serverKey].map((kept) => kept?.buffer.byteLength)).toEqual([16, 32, 32]);
});
