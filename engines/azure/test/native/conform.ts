import { serviceConformance } from '@robustmq/conformance';
import { afterAll, describe, it } from 'vitest';
import { type Azurite, accountSettings } from '../../../../test/support/servers/azurite.ts';
import engine from '../../src/index.ts';

const QUICK = process.env.ROBUST_CONFORMANCE_QUICK;

/**
 * Runs all conformance checks against Azurite.
 * @param isCoveredElsewhere whether another test file runs the full checks
 */
export function runConformanceOn(start: () => Promise<Azurite>, isCoveredElsewhere = false): void {
  let server: Promise<Azurite> | undefined;
  afterAll(async () => await (await server)?.stop());
  serviceConformance({
    describe,
    it,
    engine,
    quick: QUICK === 'all' || (QUICK === 'again' && isCoveredElsewhere),
    service: () => (server ??= start()),
    settings: ({ host, port, world }) => ({
      ...accountSettings({ host, port }),
      container: 'conformance',
      createContainer: true,
      prefix: `${world}/`,
      flushIntervalMs: 5,
      idleFlushMs: 1,
      requestTimeoutMs: 3000,
    }),
    module: import.meta.resolve('../../src/index.ts'),
  });
}
