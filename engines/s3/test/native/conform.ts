import { serviceConformance } from '@robustmq/conformance';
import { afterAll, describe, it } from 'vitest';
import type { S3Server } from '../../../../test/support/servers/s3-server.ts';
import engine from '../../src/index.ts';

const BUCKET = 'conformance';
const QUICK = process.env.ROBUST_CONFORMANCE_QUICK;

/**
 * Runs all conformance checks against a real server, through one of the client libraries. Timeouts are short, because
 * the checks test guarantees, not timeouts.
 * @param isCoveredElsewhere whether another test file runs the full checks with a different client or server
 */
export function runConformanceOn(
  start: () => Promise<S3Server>,
  client: 'aws' | 'minio',
  isCoveredElsewhere = false,
): void {
  let server: Promise<S3Server> | undefined;
  const started = async (): Promise<S3Server> => {
    const opened = await start();
    await opened.createBucket(BUCKET);
    return opened;
  };
  afterAll(async () => await (await server)?.stop());
  serviceConformance({
    describe,
    it,
    engine,
    // test:all runs the long checks once per engine: with the default client, against a server process
    quick: QUICK === 'all' || (QUICK === 'again' && isCoveredElsewhere),
    service: () => (server ??= started()),
    settings: ({ host, port, world }) => ({
      bucket: BUCKET,
      prefix: `${world}/`,
      endpoint: `http://${host}:${port}`,
      accessKeyId: 'robust-test',
      secretAccessKey: 'robust-test-secret',
      client,
      flushIntervalMs: 5,
      idleFlushMs: 1,
      requestTimeoutMs: 3000,
    }),
    module: import.meta.resolve('../../src/index.ts'),
  });
}
