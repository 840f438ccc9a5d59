/**
 * `npm run bench -- dashboard [--size 10000 --clients 1000 --seconds 3 --only TEXT]`: each view's load time in Chromium
 * with an empty cache, and the node's event loop delay while the view is open, compared with no view. The same for
 * scrapes of /metrics. `--size` sets the number of topics and of queues; `--topics` and `--queues` set one of them.
 * Each topic holds one record. Half of the queues are AMQP queues, and half are share groups, each on one of these
 * topics. Kafka and MQTT clients keep writing. `--only` selects the views whose path contains the text.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { systemClock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { PAGES } from '../../server/dashboard/pages.ts';
import { startBusyNode } from '../../test/clients/dashboard/busy-node.ts';
import { startChromium } from '../../test/clients/dashboard/chromium.ts';
import { freePort } from '../../test/support/free-port.ts';

const { values: flags } = parseArgs({
  options: {
    size: { type: 'string', default: '10000' },
    topics: { type: 'string' },
    queues: { type: 'string' },
    clients: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '3' },
    only: { type: 'string', default: '' },
  },
});
const [topics, queues] = [Number(flags.topics ?? flags.size), Number(flags.queues ?? flags.size)];
const VIEWS = [...PAGES.keys(), 'topics/orders', 'queues/amqp/topic-0'].filter((path) => path.includes(flags.only));
const SCRAPES = 3;
/** Enough for the node to write many changes with one sync. */
const CONCURRENCY = 128;

await using stack = new AsyncDisposableStack();
const probePort = await freePort();
process.env.LOOP_PROBE_PORT = `${probePort}`;
process.env.NODE_OPTIONS = `--import=${import.meta.resolve('./loop-probe.ts')}`;
const node = stack.adopt(await startBusyNode(['brokers.amqp.enabled=true', 'brokers.amqp.port=0']), ({ stop }) =>
  stop(),
);

// an AMQP queue creates its topic
await create('AMQP queues', Math.ceil(queues / 2), (at) => send('PUT', `queues/%2F/topic-${at}`, { durable: true }));
await create('topics with a record', topics, (at) =>
  send('POST', `v1/topics/topic-${at}/records`, { records: [{ value: 'x' }] }),
);
await create('share groups', Math.floor(queues / 2), (at) =>
  send('POST', `v1/queues/group-${at}/reset`, { topic: `topic-${topics - 1 - (at % topics)}`, to: '0' }),
);
await create('clients', Number(flags.clients), async (at) => {
  const client = stack.adopt(await node.mqtt({ clientId: `client-${at}`, clean: false }), (one) => one.endAsync(true));
  await client.subscribeAsync(`devices/${at}/#`, { qos: 1 });
});
const browser = stack.adopt(await startChromium(), (one) => one.close());

await measure('no view', async () => '');
for (const path of VIEWS) {
  const page = await browser.newPage();
  await measure(path || 'overview', async () => {
    await page.goto(`${node.url}#/${path}`, { waitUntil: 'commit' });
    const at = await page.waitForFunction(
      () => document.querySelector('main h1') && !document.body.textContent?.includes('Loading…') && performance.now(),
    );
    const errors = await page.locator('main [role=alert]').allTextContents();
    return errors.length > 0 ? `FAILED: ${errors} ` : `loaded in ${Math.round(Number(await at.jsonValue()))} ms`;
  });
  await page.close();
}
for (let scrape = 1; scrape <= SCRAPES; scrape++)
  await measure(`/metrics, scrape ${scrape}`, async () => {
    const began = performance.now();
    const { length } = await (await fetch(`${node.url}metrics`)).text();
    return `${Math.round(length / 1024)} KiB in ${Math.round(performance.now() - began)} ms`;
  });

async function create(what: string, count: number, work: (at: number) => Promise<unknown>): Promise<void> {
  const began = performance.now();
  await new Pace(systemClock).map(Array(count).keys(), work, CONCURRENCY);
  console.log(`${count} ${what}: created in ${Math.round((performance.now() - began) / 1000)} s`);
}

async function send(method: string, path: string, body: object): Promise<void> {
  const headers = { 'content-type': 'application/json' };
  const answer = await fetch(`${node.url}api/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await answer.text();
  if (!answer.ok) throw new Error(`${method} ${path}: ${text}`);
}

async function measure(name: string, open: () => Promise<string>): Promise<void> {
  const delay = async (): Promise<string> => (await fetch(`http://127.0.0.1:${probePort}`)).text();
  await sleep(500);
  await delay();
  const loadTime = await open();
  await sleep(1000 * Number(flags.seconds));
  console.log(`${name.padEnd(22)}${loadTime.padEnd(22)}event loop delay: ${await delay()}`);
}
