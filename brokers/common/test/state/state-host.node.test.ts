import { noopMetrics, silentLogger, systemClock } from '@robustmq/core';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { afterEach, expect, test } from 'vitest';
import { CoordinatorHost } from '../../src/state/coordinator-host.ts';
import { StateHost } from '../../src/state/state-host.ts';
import { valueService } from '../../src/state/values.ts';
import { counters } from './counters.ts';
import { closeWorlds, World } from './world.ts';

const SERVICE = 'kafka.__transactions';
const hosts = [];

afterEach(async () => {
  for (const host of hosts.splice(0)) await host.close();
  await closeWorlds();
});

/** Node 1 owns every shard. A host with another id forwards its requests there. */
async function cluster() {
  const { storage } = (await new World().host()).node;
  const links = new LocalNodes(systemClock);
  const start = (id, overrides = {}) => {
    const options = { storage, clock: systemClock, logger: silentLogger, metrics: noopMetrics, ...overrides };
    const host = new StateHost('__transactions', counters, { ...options, node: { id }, nodes: links.of(id) });
    hosts.push(host);
    return host;
  };
  return { links, start };
}

const ISOLATED = { storage: { placement: { isIsolated: () => true }, topic: () => undefined } };

test("The owner's error becomes the cause of a retryable NOT_COORDINATOR", async () => {
  const { start } = await cluster();
  start(1, ISOLATED);
  await expect(start(2).requestOwner('id', {})).rejects.toMatchObject({
    code: 'NOT_COORDINATOR',
    retryable: true,
    cause: { code: 'NOT_COORDINATOR', message: 'this node is isolated from its cluster', retryable: true },
  });
});

test('A failure carries the text that the caller quotes', async () => {
  const { links, start } = await cluster();
  start(1, ISOLATED);
  const response = await valueService(links.of(2), SERVICE).call(1, { id: 'id', command: {} });
  expect(response.refusal).toBe('RobustError: this node is isolated from its cluster');
});

test('A request fails with a retryable NOT_COORDINATOR if the shard moves while its owner hangs', async () => {
  const links = new LocalNodes(systemClock);
  let owner = 2;
  class OpenHost extends CoordinatorHost {
    get coordinator() {
      return { ownerOf: () => owner };
    }
  }
  valueService(links.of(2), SERVICE).serve(() => {
    owner = 3;
    return new Promise(() => {});
  });
  const call = { service: valueService(links.of(1), SERVICE), request: () => ({}) };
  await expect(new OpenHost({ self: 1, clock: systemClock }).callOwner({ shard: 0 }, call)).rejects.toMatchObject({
    code: 'NOT_COORDINATOR',
    retryable: true,
  });
});
