import { fileURLToPath } from 'node:url';
import { Access } from '@robustmq/broker-common/internal/access';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { ERRORS } from '../../../src/error-codes.ts';
import { SourceClient } from '../../../src/mirror/client/source-client.ts';
import { runBroker } from '../../support/run-broker.ts';
import { scriptedSource } from './scripted-source.ts';

const world = { clock: systemClock, random: systemRandom, logger: silentLogger };
const pem = (name) => fileURLToPath(new URL(`../../../../../test/support/certificates/${name}.pem`, import.meta.url));

/** Starts a broker. @returns a function that connects with given settings, and returns the cluster id or the error */
async function sourceWith(settings, context = {}) {
  const { broker, port } = await runBroker(settings, context);
  onTestFinished(() => broker.close());
  return (more) => {
    const client = new SourceClient({ name: 'old', servers: [`localhost:${port}`], timeoutMs: 30_000, ...more }, world);
    return client
      .metadata(null)
      .then(
        ({ clusterId }) => clusterId,
        ({ code, message }) => `${code}: ${message}`,
      )
      .finally(() => client.close());
  };
}

test.each(['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'])(
  'logs in with %s, and reports a wrong password',
  async (mechanism) => {
    const access = new Access({ ...world, settings: { anonymous: 'refused', external: 'write', rules: [] } }, []);
    await access.open(new MemoryMeta());
    onTestFinished(() => access.close());
    await access.setUser('alice', { password: 'pén,cil', role: 'read' });
    const connect = await sourceWith({}, { authorizer: access, authenticator: access });
    expect(await connect({ sasl: { mechanism, user: 'alice', password: 'pén,cil' } })).toBe('test-cluster');
    expect(await connect({ sasl: { mechanism, user: 'alice', password: 'pen' } })).toMatch(
      /^SOURCE_DENIED: the login of alice/,
    );
    expect(await connect({})).toMatch(/^SOURCE_UNAVAILABLE/);
  },
);

test('says that a listener has no SASL', async () => {
  const { client } = scriptedSource(
    { SaslHandshake: () => ({ errorCode: ERRORS.UNSUPPORTED_SASL_MECHANISM, mechanisms: [] }) },
    { sasl: { mechanism: 'PLAIN', user: 'u', password: 'p' } },
  );
  await expect(client.metadata(null)).rejects.toThrow('does not offer PLAIN');
});

test("presents its certificate, and checks the server's", async () => {
  const listening = (name) => {
    const files = { certificate: pem(name), key: pem(`${name}-key`), clientAuthorities: pem('authority') };
    return sourceWith({ listeners: [{ host: '127.0.0.1', port: 0, tls: files }] });
  };
  const connect = await listening('server');
  const tls = { authorities: pem('authority'), certificate: pem('client'), key: pem('client-key') };
  expect(await connect({ tls })).toBe('test-cluster');
  expect(await connect({ tls: { authorities: pem('authority') } })).toMatch(/^SOURCE_UNAVAILABLE/);
  expect(await connect({ tls: { ...tls, authorities: pem('stranger-authority') } })).toMatch(
    /^SOURCE_UNAVAILABLE.*certificate/,
  );
  expect(await connect({ tls: { ...tls, key: pem('missing') } })).toMatch(/^TLS_INVALID.*the source old/);
  expect(await (await listening('client'))({ tls })).toMatch(/^SOURCE_UNAVAILABLE.*certificate/);
});
