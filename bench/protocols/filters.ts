/**
 * `npm run bench -- filters [--records 500000]`: the cost of a filter in a topic name. kcat reads a topic to its end,
 * with and without filters, while another client polls the node's health. Reports the node's CPU time and the other
 * client's longest wait.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { ServerProcess } from '../../test/support/server-process.ts';
import { machineFacts } from '../support/machine.ts';
import { usageOf } from '../support/usage.ts';

const { values: flags } = parseArgs({ options: { records: { type: 'string', default: '500000' } } });
const records = Number(flags.records);
const VALUE = JSON.stringify({ text: 'x'.repeat(190) });
/**
 * The filters to measure, appended to the topic name. One record in a hundred has a key that begins with `00`, and
 * every record has the header `region=eu`.
 */
const READS = ['', '?key=00*', '?region=us', '?region=eu&key=00*', '?region=eu'];

const directory = await mkdtemp(join(tmpdir(), 'robust-bench-'));
const server = new ServerProcess({ data: directory });
try {
  await server.ready();
  console.log(await machineFacts(directory));
  const lines = Array.from({ length: records }, (_, at) => `${String(at % 100).padStart(2, '0')}|${VALUE}\n`).join('');
  for (const codec of ['none', 'lz4', 'zstd']) {
    await kcat(lines, '-P', '-t', codec, '-z', codec, '-K', '|', '-H', 'region=eu', '-H', 'source=bench');
    for (const filter of READS) await measure(codec + filter);
  }
} finally {
  await server.kill();
  await rm(directory, { recursive: true });
}

async function measure(topic: string): Promise<void> {
  const before = usageOf(server.pid).seconds;
  let isReading = true;
  const reading = kcat('', '-C', '-t', topic, '-e', '-q', '-f', '.', '-X', 'fetch.wait.max.ms=50').finally(() => {
    isReading = false;
  });
  let longestMs = 0;
  while (isReading) {
    const asked = performance.now();
    await (await fetch(`http://127.0.0.1:${server.ports.admin}/livez`)).text();
    longestMs = Math.max(longestMs, performance.now() - asked);
    await sleep(20);
  }
  const us = ((usageOf(server.pid).seconds - before) * 1e6) / records;
  const got = (await reading).length;
  console.log(
    `${topic}: ${got} of ${records} records, ${us.toFixed(2)} us each, longest wait ${longestMs.toFixed(0)} ms`,
  );
}

async function kcat(input: string, ...words: string[]): Promise<string> {
  const options = { maxBuffer: records + 1 };
  const running = promisify(execFile)('kcat', ['-b', `127.0.0.1:${server.ports.kafka}`, ...words], options);
  running.child.stdin?.end(input);
  return (await running).stdout;
}
