import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { watchTlsFiles } from '../src/net/tls-files.ts';

test('a warning is logged once a day when a certificate is about to expire or has expired', () => {
  const certificate = join(import.meta.dirname, '../../../test/support/certificates/server.pem');
  const end = Date.parse(new X509Certificate(readFileSync(certificate)).validTo);
  const [timers, warnings] = [[], []];
  const clock = { timer: (_ms, run) => timers.push(run) };
  watchTlsFiles({ certificate }, { setting: 'tls', clock, logger: { warn: (_fields, text) => warnings.push(text) } });
  for (const days of [-30, -2.6, -2.5, -0.5, 0.5]) {
    clock.wall = () => end + days * 86_400_000;
    timers.pop()();
  }
  expect(warnings).toEqual(
    [/expires .* 3 days/, /expires .* a day/, /expired/].map((words) => expect.stringMatching(words)),
  );
});
