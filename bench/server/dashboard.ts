/**
 * `npm run bench -- dashboard [--topics 10000 --clients 1000 --seconds 5]`: each view's load time in Chromium with an
 * empty cache, and the node's event loop lag while the view is open, compared with no view. Each topic holds one
 * record, and Kafka and MQTT clients keep writing.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Pace, systemClock } from '@robustmq/core';
import { startBusyNode } from '../../test/dashboard/busy-node.ts';
import { startChromium } from '../../test/dashboard/chromium.ts';

const { values: flags } = parseArgs({
  options: {
    topics: { type: 'string', default: '10000' },
    clients: { type: 'string', default: '1000' },
    seconds: { type: 'string', default: '5' },
  },
});
/** For each view's path, a text that appears once the view has loaded. */
const VIEWS = {
  '': 'Needs attention',
  topics: 'topic-0',
  clients: 'client-0',
  engines: 'Health',
  'topics/orders': 'Shard 2',
};
const each = (count: string, work: (at: number) => Promise<unknown>) =>
  new Pace(systemClock).map(Array(Number(count)).keys(), work, 32);

await using stack = new AsyncDisposableStack();
const node = stack.adopt(await startBusyNode(), ({ stop }) => stop());
await each(flags.topics, async (at) => {
  const answer = await node.api(`topics/topic-${at}/records`, { records: [{ value: 'x' }] });
  if (answer.written === undefined) throw new Error(answer.message);
});
await each(flags.clients, async (at) => {
  const client = stack.adopt(await node.mqtt({ clientId: `client-${at}`, clean: false }), (one) => one.endAsync(true));
  await client.subscribeAsync(`devices/${at}/#`, { qos: 1 });
});
const browser = stack.adopt(await startChromium(), (one) => one.close());

await lag();
await measure('no view', async () => '');
for (const [path, text] of Object.entries(VIEWS)) {
  const page = await browser.newPage();
  await measure(path || 'overview', async () => {
    await page.goto(`${node.url}#/${path}`, { waitUntil: 'commit' });
    const at = await page.waitForFunction(
      (wanted) => document.body?.textContent?.includes(wanted) && performance.now(),
      text,
    );
    return `loaded in ${Math.round(Number(await at.jsonValue()))} ms`;
  });
  await page.close();
}

async function measure(name: string, open: () => Promise<string>): Promise<void> {
  await sleep(1000);
  await lag();
  const loadTime = await open();
  await sleep(1000 * Number(flags.seconds));
  console.log(`${name.padEnd(16)}${loadTime.padEnd(22)}${await lag()}`);
}

/**
 * Event loop lag since the previous scrape. The figures of Node.js include its 10 ms sampling interval, which is
 * subtracted here.
 */
async function lag(): Promise<string> {
  const text = await (await fetch(`${node.url}metrics`)).text();
  const ms = (name: string) =>
    Math.round(1000 * Number(new RegExp(`^nodejs_eventloop_lag_${name}_seconds (.+)`, 'm').exec(text)?.[1]) - 10);
  return `event loop lag: p99 ${ms('p99')} ms, max ${ms('max')} ms`;
}
