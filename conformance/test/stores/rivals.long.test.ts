import { openServiceWorld } from '@robustmq/conformance';
import { expect, onTestFinished, test } from 'vitest';
import { runScorecard } from '../../src/scorecard.ts';
import httpStore, { objectService } from './http-store.ts';
import {
  failsForNoReason,
  keyValue,
  objects,
  pooled,
  readersFirst,
  sessionService,
  slowToRecover,
} from './session-store.ts';

async function resultOf(engine, id: string, bug: string, { port, close }): Promise<string> {
  onTestFinished(close);
  const open = () =>
    openServiceWorld(engine, {
      service: { host: '127.0.0.1', port },
      settings: ({ host, port }) => ({ address: `${host}:${port}`, bug }),
      withoutEngine: true,
    });
  const { failed, passed } = await runScorecard(engine, { kind: 'engine', open }, { only: [id] });
  return failed[0]?.error.cause.message ?? (passed.length > 0 ? 'passed' : 'did not run');
}

test.for([
  ['KV-023', 'is correct', /^passed/],
  ['KV-023', 'resends if broken', /batch\(\) overwrote .* before request 2 of 2, and then the connection broke/],
  ['KV-023', 'resends if late', /batch\(\) overwrote .* before reply 2 of 2, and then it arrived late/],
  ['KV-023', 'repeats the batch', /batch\(\) returned false but changed a key .* reply 2 of 2/],
  ['KV-023', 'reuses a connection after giving up', /range\(\) returned the reply to another call.* arrived late/],
  ['KV-023', 'reads on a second connection', /batch\(\) overwrote .* 2 of 3, and then the other connections broke/],
  [
    'KV-023',
    'stays in its transaction after a timeout',
    /get\(\) returned data that another node cannot read.* 1 of 2/,
  ],
  ['KV-014', 'leaks its connection', /did not work again .*, although a new connection works/],
  ['KV-023', 'resends a claim', /batch\(\) overwrote .* and then the connection broke/],
  ['KV-023', 'answers a failed get from a cache', /get\(\) returned data that was replaced before the call/],
  ['KV-023', 'answers a failed range from a cache', /range\(\) returned data that was replaced before the call/],
  ['KV-023', 'makes up the reply to a late commit', /batch\(\) resolved but changed nothing/],
  ['KV-023', 'makes up the reply to a late get', /get\(\) returned .* was held up, and then lost/],
  ['OBJECT-023', 'makes up the reply to a late commit', /put\(\) left .* was held up, and then lost/],
  ['OBJECT-023', 'is correct', /^passed/],
  ['OBJECT-023', 'resends if broken', /^passed/],
  ['OBJECT-023', 'reuses a connection after giving up', /get\(\) returned the reply to another call.* arrived late/],
  ['OBJECT-023', 'reads in two halves', /get\(\) returned partial or wrong data when another node wrote/],
])('%s judges a client that %s', { timeout: 90_000 }, async ([id, bug, result]) => {
  expect(await resultOf(id.startsWith('KV') ? keyValue : objects, id, bug, await sessionService())).toMatch(result);
});

test.for(['KV-014', 'KV-023'])(
  '%s passes a client whose connections recover in turn',
  { timeout: 60_000 },
  async (id) => {
    expect(await resultOf(slowToRecover, id, 'is correct', await sessionService())).toBe('passed');
  },
);

test.for([
  ['KV-014', 'fails batch 2'],
  ['KV-023', 'fails batch 3'],
])('%s does not retry a call that fails before any fault', { timeout: 60_000 }, async ([id, bug]) => {
  expect(await resultOf(failsForNoReason, id, bug, await sessionService())).toMatch(/threw: busy/);
});

test.for([
  ['is correct', /^passed/],
  ['sends each statement through the pool', /get\(\) did not see a batch\(\) .* not through the pool/],
])('KV-010 judges a pooled client that %s', async ([bug, result]) => {
  expect(await resultOf(pooled, 'KV-010', bug, await sessionService())).toMatch(result);
});

test('KV-010 passes a store that lets readers go first', { timeout: 60_000 }, async () => {
  expect(await resultOf(readersFirst, 'KV-010', 'is correct', await sessionService())).toBe('passed');
});

test('OBJECT-023 passes an HTTP client that retries and ignores its signal', { timeout: 60_000 }, async () => {
  const requestTimeoutMs = { type: 'integer', default: 100 };
  const configSchema = { type: 'object', properties: { ...httpStore.configSchema.properties, requestTimeoutMs } };
  expect(await resultOf({ ...httpStore, configSchema }, 'OBJECT-023', 'retries', await objectService())).toBe('passed');
});
