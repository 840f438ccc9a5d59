// Uses the bundled cloud SDKs against the local servers in STORES.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { withNode } from './with-node.mjs';

const { endpoint, accessKeyId, secretAccessKey, azure } = JSON.parse(process.env.STORES);
const pem = (name) => `${process.env.CERTIFICATES}/${name}.pem`;

// issues a managed identity's token, and reports the storage request that presents it
const tls = { cert: readFileSync(pem('server')), key: readFileSync(pem('server-key')) };
const identity = createServer(tls, ({ url, headers }, response) => {
  if (url.startsWith('/token')) return response.end('{"access_token":"dummy","expires_on":"4102444800"}');
  identity.emit('storage', headers.authorization);
  response.writeHead(503).end();
});
await once(identity.listen(0, '127.0.0.1').unref(), 'listening');
const identityUrl = `https://127.0.0.1:${identity.address().port}`;

writeFileSync(
  'aws.ini',
  `[profile keys]\naws_access_key_id=${accessKeyId}\naws_secret_access_key=${secretAccessKey}
[profile role]\nsource_profile=keys\nrole_arn=arn:aws:iam::000000000000:role/test\n`,
);
Object.assign(process.env, {
  AWS_ACCESS_KEY_ID: accessKeyId,
  AWS_SECRET_ACCESS_KEY: secretAccessKey,
  AWS_CONFIG_FILE: 'aws.ini',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  AWS_ENDPOINT_URL: endpoint,
  AWS_REGION: 'us-east-1',
  IDENTITY_ENDPOINT: `${identityUrl}/token`,
  IDENTITY_HEADER: 'dummy',
  NODE_EXTRA_CA_CERTS: pem('authority'),
});

const s3 = { use: 's3', endpoint, createBucket: true };
const engines = {
  aws: { ...s3, bucket: 'aws' },
  role: { ...s3, bucket: 'role', profile: 'role' },
  minio: { ...s3, bucket: 'second', client: 'minio' },
  azure: { use: 'azure', ...azure, container: 'azure', createContainer: true },
};
const setsOf = (all) => Object.entries(all).map(([name, settings]) => `engines.${name}=${JSON.stringify(settings)}`);
await withNode({ data: 'clouds', sets: setsOf(engines) }, async ({ run }) => {
  for (const name of Object.keys(engines)) {
    await run('topic', 'create', name, '--engine', name);
    await run('pub', name, name);
  }
});
// after a restart, the records can come only from the stores
await withNode({ data: 'clouds', sets: setsOf(engines) }, async ({ read }) => {
  for (const name of Object.keys(engines)) assert.equal(await read(name), `${name}\n`);
});

const request = once(identity, 'storage', { signal: AbortSignal.timeout(120_000) });
const managed = {
  use: 'azure',
  account: 'test',
  endpoint: `${identityUrl}/test`,
  container: 'azure',
  managedIdentity: 'system',
};
await withNode({ sets: setsOf({ managed }) }, async () => assert.deepEqual(await request, ['Bearer dummy']));
console.log('ok');
