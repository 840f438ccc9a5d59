import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock, systemRandom } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { Bucket } from '../../../objects/test/support/bucket.ts';
import { checkSettings, type S3Settings } from '../../src/settings.ts';
import { autoRenewing, type Credentials, credentialsOf } from '../../src/store/credentials.ts';
import { openStore } from '../../src/store/store.ts';
import { HttpStore } from '../support/http-store.ts';
import { settingsOf } from '../support/settings.ts';

afterEach(() => vi.unstubAllEnvs());

describe('resolved credentials', () => {
  const countingSource = (expiresAfterMs?: number) => {
    const clock = new VirtualClock();
    const found = { count: 0, fails: false };
    const source = autoRenewing(clock, async (): Promise<Credentials> => {
      found.count++;
      await new Promise((resolve) => setImmediate(resolve));
      if (found.fails) throw new Error('no such profile');
      const expiration = expiresAfterMs === undefined ? {} : { expiration: new Date(clock.wall() + expiresAfterMs) };
      return { accessKeyId: `key ${found.count}`, secretAccessKey: 'secret', ...expiration };
    });
    const key = async (): Promise<string> => (await source()).accessKeyId;
    return { clock, found, source, key };
  };

  test('are resolved once for concurrent callers', async () => {
    const { key, found } = countingSource();
    expect(await Promise.all([key(), key(), key()])).toEqual(['key 1', 'key 1', 'key 1']);
    expect(await key()).toBe('key 1');
    expect(found.count).toBe(1);
  });

  test('are renewed five minutes before they expire, or after a minute if they have no expiry', async () => {
    const role = countingSource(3_600_000);
    expect(await role.key()).toBe('key 1');
    await role.clock.advance(54 * 60_000);
    expect(await role.key()).toBe('key 1');
    await role.clock.advance(2 * 60_000);
    expect(await role.key()).toBe('key 2');
    const file = countingSource();
    expect(await file.key()).toBe('key 1');
    await file.clock.advance(61_000);
    expect(await file.key()).toBe('key 2');
  });

  test('are kept when renewal fails, and cause an error if there never were any', async () => {
    const { clock, key, found, source } = countingSource();
    await key();
    found.fails = true;
    await clock.advance(61_000);
    expect(await key()).toBe('key 1');
    const none = countingSource();
    none.found.fails = true;
    await expect(none.key()).rejects.toMatchObject({
      trouble: 'credentials',
      mayBeApplied: false,
      message: expect.stringContaining('no such profile'),
    });
    none.found.fails = false;
    expect(await none.key()).toBe('key 2');
    expect(source).toBeTypeOf('function');
  });
});

describe.each(['aws', 'minio'] as const)('the %s client', (client) => {
  const inFolder = async (run: (folder: string) => Promise<void>): Promise<void> => {
    const folder = await mkdtemp(join(tmpdir(), 'robust-credentials-'));
    // ignore this machine's credentials
    vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
    vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(folder, 'credentials'));
    vi.stubEnv('AWS_CONFIG_FILE', join(folder, 'config'));
    for (const name of [
      'AWS_ACCESS_KEY_ID',
      'AWS_SECRET_ACCESS_KEY',
      'AWS_SESSION_TOKEN',
      'AWS_PROFILE',
      'AWS_CONTAINER_CREDENTIALS_FULL_URI',
      'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
      'AWS_CONTAINER_AUTHORIZATION_TOKEN',
    ])
      vi.stubEnv(name, undefined);
    try {
      await run(folder);
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  };
  /** Returns the headers of requests signed with the credentials that these settings resolve to. */
  const signedHeaders = async (
    overrides: Partial<S3Settings>,
    between: (clock: VirtualClock) => Promise<void> = async () => {},
  ) => {
    const clock = new VirtualClock(systemClock.wall());
    const http = await HttpStore.start({ bucket: new Bucket({ clock, random: systemRandom }) });
    const store = await openStore(settingsOf({ endpoint: http.endpoint, client, ...overrides }), clock);
    try {
      await store.head('a');
      await between(clock);
      await store.head('a');
      return http.requests.map(({ headers }) => headers);
    } finally {
      store.close();
      await http.close();
    }
  };
  const signedBy = (key: string, token?: string) => ({
    authorization: expect.stringContaining(`Credential=${key}/`),
    ...(token === undefined ? {} : { 'x-amz-security-token': token }),
  });

  test('signs with the credentials in the settings', () =>
    inFolder(async () => {
      vi.stubEnv('AWS_ACCESS_KEY_ID', 'from-environment');
      vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'x');
      const [headers] = await signedHeaders({ accessKeyId: 'own', secretAccessKey: 'x', sessionToken: 'token' });
      expect(headers).toMatchObject(signedBy('own', 'token'));
    }));

  test('signs with the credentials in the environment', () =>
    inFolder(async () => {
      vi.stubEnv('AWS_ACCESS_KEY_ID', 'from-environment');
      vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'x');
      vi.stubEnv('AWS_SESSION_TOKEN', 'token');
      const [headers] = await signedHeaders({});
      expect(headers).toMatchObject(signedBy('from-environment', 'token'));
    }));

  test.each([
    ['a profile', { profile: 'archive' }],
    ['the default profile', {}],
  ])('signs with the credentials of %s, and picks up changes', (_, overrides) =>
    inFolder(async (folder) => {
      const write = (key: string): Promise<void> => {
        const profile = `aws_access_key_id = ${key}\naws_secret_access_key = x\naws_session_token = of-${key}\n`;
        return writeFile(join(folder, 'credentials'), `[default]\n${profile}[archive]\n${profile}`);
      };
      await write('first');
      const [first, second] = await signedHeaders(overrides, async (clock) => {
        await write('second');
        await clock.advance(61_000);
      });
      expect(first).toMatchObject(signedBy('first', 'of-first'));
      expect(second).toMatchObject(signedBy('second', 'of-second'));
    }),
  );

  /** A mock endpoint for role credentials. It returns a new key each time, and the first is valid for an hour. */
  const withRole = async (
    answer: (path: string, credentials: () => object) => unknown,
    run: (url: string, requests: IncomingMessage[]) => Promise<void>,
  ): Promise<void> => {
    const requests: IncomingMessage[] = [];
    let keys = 0;
    const credentials = (): object => ({
      Code: 'Success',
      Type: 'AWS-HMAC',
      AccessKeyId: `role-${++keys}`,
      SecretAccessKey: 'x',
      Token: `of-role-${keys}`,
      LastUpdated: new Date(systemClock.wall()).toISOString(),
      Expiration: new Date(systemClock.wall() + keys * 3_600_000).toISOString(),
    });
    const server = createServer((request, response) => {
      requests.push(request);
      const body = answer(request.url ?? '', credentials);
      response.end(typeof body === 'string' ? body : JSON.stringify(body));
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    try {
      // the server listens on a TCP port, so its address is an AddressInfo
      await run(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests);
    } finally {
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    }
  };
  const advanceNearlyAnHour = (clock: VirtualClock): Promise<void> => clock.advance(56 * 60_000);

  test.each([
    ["the bucket's region", undefined, 'eu-central-1'],
    ['AWS_REGION, if that is set', 'eu-west-1', 'eu-west-1'],
  ])('assumes a role in %s', (_, fromEnvironment, expected) =>
    inFolder((folder) =>
      withRole(
        () =>
          '<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>role</AccessKeyId><SecretAccessKey>x</SecretAccessKey><SessionToken>t</SessionToken></Credentials></AssumeRoleResult></AssumeRoleResponse>',
        async (url, requests) => {
          vi.stubEnv('AWS_ENDPOINT_URL_STS', url);
          vi.stubEnv('AWS_REGION', fromEnvironment);
          const source = '[source]\naws_access_key_id = key\naws_secret_access_key = x\n';
          const role = '[default]\nrole_arn = arn:aws:iam::111122223333:role/broker\nsource_profile = source\n';
          await writeFile(join(folder, 'credentials'), source + role);
          const [headers] = await signedHeaders({ region: 'eu-central-1', regionFromEnvironment: false });
          expect(headers).toMatchObject(signedBy('role', 't'));
          expect(requests[0]?.headers.authorization).toContain(`/${expected}/sts/`);
        },
      ),
    ),
  );

  test("signs with a container role's credentials, and renews them before they expire", () =>
    inFolder(() =>
      withRole(
        (_, credentials) => credentials(),
        async (url, requests) => {
          vi.stubEnv('AWS_CONTAINER_CREDENTIALS_FULL_URI', `${url}/role`);
          vi.stubEnv('AWS_CONTAINER_AUTHORIZATION_TOKEN', 'let me in');
          const [first, second] = await signedHeaders({}, advanceNearlyAnHour);
          expect(first).toMatchObject(signedBy('role-1', 'of-role-1'));
          expect(second).toMatchObject(signedBy('role-2', 'of-role-2'));
          expect(requests.map((request) => [request.url, request.headers.authorization])).toEqual([
            ['/role', 'let me in'],
            ['/role', 'let me in'],
          ]);
        },
      ),
    ));

  test("signs with an instance role's credentials, and renews them before they expire", () =>
    inFolder(() =>
      withRole(
        (path, credentials) => {
          if (path === '/latest/api/token') return 'token';
          return path.endsWith('/the-role') ? credentials() : 'the-role';
        },
        async (url, requests) => {
          vi.stubEnv('AWS_EC2_METADATA_DISABLED', undefined);
          vi.stubEnv('AWS_EC2_METADATA_SERVICE_ENDPOINT', url);
          const [first, second] = await signedHeaders({}, advanceNearlyAnHour);
          expect(first).toMatchObject(signedBy('role-1', 'of-role-1'));
          expect(second).toMatchObject(signedBy('role-2', 'of-role-2'));
          // each request carries a session token, as IMDSv2 requires
          const roleRequests = requests.filter((request) => request.url?.endsWith('/the-role'));
          expect(roleRequests.map(({ headers }) => headers['x-aws-ec2-metadata-token'])).toEqual(['token', 'token']);
        },
      ),
    ));

  test('keeps signing while a renewal through STS hangs, and then gets new credentials', () =>
    inFolder(async (folder) => {
      let calls = 0;
      const sts = createServer((_, response) => {
        if (++calls === 2) return;
        const expiration = new Date(systemClock.wall() + calls * 3_600_000).toISOString();
        const credentials = `<AccessKeyId>sts-${calls}</AccessKeyId><SecretAccessKey>x</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${expiration}</Expiration>`;
        const name = 'AssumeRoleWithWebIdentity';
        response.end(
          `<${name}Response><${name}Result><Credentials>${credentials}</Credentials></${name}Result></${name}Response>`,
        );
      });
      await new Promise<void>((resolve) => sts.listen(0, '127.0.0.1', resolve));
      await writeFile(join(folder, 'token'), 'dummy');
      vi.stubEnv('AWS_ENDPOINT_URL_STS', `http://127.0.0.1:${(sts.address() as AddressInfo).port}`);
      vi.stubEnv('AWS_WEB_IDENTITY_TOKEN_FILE', join(folder, 'token'));
      vi.stubEnv('AWS_ROLE_ARN', 'arn:aws:iam::111122223333:role/dummy');
      vi.stubEnv('AWS_REGION', 'eu-west-1');
      const clock = new VirtualClock(systemClock.wall());
      const source = await credentialsOf(settingsOf({ client }), clock);
      try {
        expect(await source()).toMatchObject({ accessKeyId: 'sts-1' });
        await advanceNearlyAnHour(clock);
        const during = source();
        await expect.poll(() => calls).toBe(2);
        await clock.advance(15_000);
        expect(await during).toMatchObject({ accessKeyId: 'sts-1' });
        expect(await source()).toMatchObject({ accessKeyId: 'sts-3' });
      } finally {
        sts.closeAllConnections();
        await new Promise((resolve) => sts.close(resolve));
      }
    }));

  test('reports missing credentials', () =>
    inFolder(async () => {
      await expect(signedHeaders({})).rejects.toMatchObject({
        name: 'StoreError',
        trouble: 'credentials',
        mayBeApplied: false,
      });
      await expect(signedHeaders({ profile: 'nobody' })).rejects.toMatchObject({ trouble: 'credentials' });
    }));
});

describe('settings', () => {
  test.each<[string, Partial<S3Settings>]>([
    ['endpoint is minio:9000', { endpoint: 'minio:9000' }],
    ['endpoint is 127.0.0.1', { endpoint: '127.0.0.1' }],
    ['endpoint is http://a/bucket', { endpoint: 'http://a/bucket' }],
    ['endpoint is http://...@a', { endpoint: 'http://u:p@a' }],
    ['endpoint is http://a?x=1', { endpoint: 'http://a?x=1' }],
    ['only one of accessKeyId and secretAccessKey is set', { accessKeyId: 'a' }],
    ['only one of accessKeyId and secretAccessKey is set', { secretAccessKey: 'a' }],
    ['sessionToken is set without accessKeyId', { sessionToken: 'a' }],
    ['both accessKeyId and profile are set', { accessKeyId: 'a', secretAccessKey: 'b', profile: 'c' }],
    ['kmsKeyId is set, but serverSideEncryption is not aws:kms', { kmsKeyId: 'a' }],
  ])('that are invalid are refused: %s', async (message, overrides) => {
    await expect(openStore(settingsOf(overrides), systemClock)).rejects.toMatchObject({
      code: 'STORE_MISCONFIGURED',
      message,
      hint: expect.stringMatching(/^(Give|Set) /),
    });
  });

  test.each<Partial<S3Settings>>([
    {},
    { endpoint: 'http://127.0.0.1:9000' },
    { endpoint: 'https://minio.example.org/' },
    { kmsKeyId: 'a', serverSideEncryption: 'aws:kms' },
  ])('that are valid are accepted: %j', (overrides) => {
    expect(() => checkSettings(settingsOf(overrides))).not.toThrow();
  });
});
