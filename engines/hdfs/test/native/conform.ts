import { serviceConformance } from '@robustmq/conformance';
import { afterAll, beforeAll, describe, it } from 'vitest';
import type { HdfsServer } from '../../../../test/support/servers/hdfs-server.ts';
import engine from '../../src/index.ts';

const START_TIMEOUT_MS = 120_000;

/**
 * Runs all conformance checks against a real HDFS. Timeouts are short, because the checks test guarantees, not
 * timeouts.
 */
export function runConformanceOn(start: () => Promise<HdfsServer>): void {
  let server: HdfsServer | undefined;
  // started here so that startup does not count toward a check's timeout
  beforeAll(async () => {
    server = await start();
  }, START_TIMEOUT_MS);
  afterAll(async () => await server?.stop());
  serviceConformance({
    describe,
    it,
    engine,
    quick: process.env.ROBUST_CONFORMANCE_QUICK === 'all',
    service: async () => {
      if (server === undefined) throw new Error('HDFS has not started');
      const { hostname, port } = new URL(server.nameNode.httpAddress);
      return { host: hostname, port: Number(port) };
    },
    settings: ({ host, port, world }) => ({
      nameNodes: [`http://${host}:${port}`],
      path: `/conformance/${world}`,
      user: 'root',
      flushIntervalMs: 5,
      idleFlushMs: 1,
      nameNodeTimeoutMs: 3000,
      requestTimeoutMs: 3000,
    }),
    module: import.meta.resolve('../../src/index.ts'),
  });
}
