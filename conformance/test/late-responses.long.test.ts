import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openServiceWorld, type ServiceNamespace } from '@robustmq/conformance';
import type { EngineDefinition } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import type { Facts } from '../src/check.ts';
import { lateAnswerChecks } from '../src/checks/late-answers.ts';
import { runCheck } from '../src/run-check.ts';
import http from './http-engine.ts';
import { fileServer } from './remote-files.ts';

const engine = http as EngineDefinition; // the suite's config is untyped
const [check] = lateAnswerChecks;

interface DelayOptions {
  readonly fences?: boolean;
  readonly timeoutMs?: number;
  readonly effort: number;
  readonly seed?: number;
}

/** @returns the check's facts, or `undefined` if it found nothing to test */
async function runWithDelays({
  fences = true,
  timeoutMs = 500,
  effort,
  seed = 1,
}: DelayOptions): Promise<Facts | undefined> {
  if (check === undefined) throw new Error('there is no such check');
  const server = await fileServer(fences);
  const root = await mkdtemp(join(tmpdir(), 'robust-late-'));
  onTestFinished(async () => {
    await server.close();
    await rm(root, { recursive: true });
  });
  const facts: Facts = {};
  const open = () =>
    openServiceWorld(engine, {
      service: { host: '127.0.0.1', port: server.port },
      settings: ({ host, port, world }: ServiceNamespace) => ({ host, port, dir: join(root, world), timeoutMs }),
    });
  const onFacts = (more: Facts): void => void Object.assign(facts, more);
  const ran = await runCheck(check, engine, { kind: 'engine', open }, { effort, seed, onFacts });
  return ran ? facts : undefined;
}

test('an engine whose service fences old sessions passes when each request or response is delayed once', async () => {
  const { lateRequests } = (await runWithDelays({ effort: 10 })) ?? {};
  if (lateRequests === undefined) throw new Error('no request was late');
  expect(lateRequests.tried).toBeGreaterThanOrEqual(0.8 * lateRequests.of);
});

test.each([1, 2, 3])(
  'an engine whose service does not fence is caught by the data it stores afterwards (seed %i)',
  async (seed) => {
    await expect(runWithDelays({ fences: false, effort: 10, seed })).rejects.toThrow(
      /SHARD-296 MUST.*released after the engine had abandoned it: .*(CORRUPT|SEGMENT_NOT_SEALED|SEGMENT_EXISTS|holds|not a complete append|ends at|listed, although)/s,
    );
  },
);

test.each([1, 3])(
  'the check skips an engine that never times out, whichever request is delayed first (seed %i; seed 3 delays one during close)',
  async (seed) => {
    expect(await runWithDelays({ timeoutMs: 60_000, effort: 1e-9, seed })).toBeUndefined();
  },
);
