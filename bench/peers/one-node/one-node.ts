/**
 * `npm run bench -- node [--only kafka-produce,mqtt-one --seconds 10 --rounds 3 --warm-up 540 --save FILE --profile]`:
 * compares this node with Apache Kafka, mosquitto, aedes, RabbitMQ and Apache RocketMQ, by the method of
 * support/comparison.ts. `--tls` compares the node with and without TLS, and `--beside OTHER/bin/robust-server`
 * compares it with another commit. `--without aedes` omits a peer, and can be repeated.
 */
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { install } from '../../../tools/install/install.ts';
import { compareSides, type Figures, METHOD_FLAGS, type Method, methodOf, reportOf } from '../../support/comparison.ts';
import type { Latencies } from '../../support/latencies.ts';
import type { Load } from '../../support/load.ts';
import { machineFacts } from '../../support/machine.ts';
import { processSide } from '../../support/process-side.ts';
import { allowProfiles, printProfile } from '../../support/profile.ts';
import { usageOf } from '../../support/usage.ts';
import { saveResult } from '../figures/results.ts';
import { BROKERS, type BrokerKind, comparedWithCheckout, type RunningBroker, TLS_BROKERS } from './brokers.ts';
import { diskLatencies } from './disk.ts';
import { PACED_RATE, ROWS, type Row } from './rows.ts';

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: ROWS.map(({ name }) => name).join() },
    ...METHOD_FLAGS,
    save: { type: 'string' },
    without: { type: 'string', multiple: true },
    beside: { type: 'string' },
    profile: { type: 'boolean', default: false },
    tls: { type: 'boolean', default: false },
  },
});
if (values.profile) allowProfiles();
const names = values.only.split(',');
const rows = names.flatMap((name) => ROWS.filter((row) => row.name === name));
if (rows.length < names.length) {
  console.error(`Unknown name in --only. Choose from: ${ROWS.map(({ name }) => name).join(', ')}`);
  process.exit(2);
}
const brokers = values.beside ? comparedWithCheckout(values.beside) : values.tls ? TLS_BROKERS : BROKERS;
const kindsOf = (protocol: Row['protocol']): BrokerKind[] =>
  brokers[protocol].filter(({ name }) => !values.without?.includes(name));
const runnable = rows.filter((row) => kindsOf(row.protocol).length > 0 && !(values.tls && row.isPlainOnly));
install(...runnable.flatMap((row) => [row, ...kindsOf(row.protocol)]).flatMap(({ needs }) => needs ?? []));
/** Interval between samples of a broker's memory. */
const MEMORY_SAMPLE_MS = 100;
const DISK_SECONDS = 2;
const machine = await machineFacts(tmpdir());
console.log(machine);
for (const [protocol, own] of Map.groupBy(runnable, (row) => row.protocol)) {
  await using stack = new AsyncDisposableStack();
  const running = new Map<string, RunningBroker>();
  for (const kind of kindsOf(protocol))
    running.set(
      kind.name,
      stack.adopt(await kind.start(), (one) => one.stop()),
    );
  for (const [at, row] of own.entries()) await compare(row, running, methodOf(values, at === 0));
}
process.exit(0);

async function compare(row: Row, running: ReadonlyMap<string, RunningBroker>, method: Method): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const sides = await Array.fromAsync(running, async ([name, broker]) => {
    const load = stack.adopt(await row.open(broker.port, broker.grpc), (one) => one.close?.());
    const pids = [broker.pid, ...(load.pids ?? [])];
    return processSide(broker.label ?? name, pids, (seconds) => measure(row, broker, load, seconds));
  });
  const rateUnit = row.protocol === 'kafka' ? 'MB/s' : 'messages/s';
  const results = await compareSides(sides, row.isPaced ? 'ms p50' : rateUnit, method);
  console.log(reportOf(`${row.name}: ${row.what}`, results));
  const disk = row.isPaced ? percentiles(await diskLatencies(PACED_RATE, DISK_SECONDS)) : undefined;
  if (disk !== undefined) console.log(`  raw disk, ${PACED_RATE} synced writes/s:`, disk);
  if (values.save) saveResult(values.save, row.name, { what: row.what, machine, method, sides: results, disk });
  const [ours] = running.values();
  if (values.profile) await printProfile([ours.pid], () => sides[0].run(method.seconds));
}

async function measure(row: Row, broker: RunningBroker, load: Load, turnSeconds: number): Promise<Figures> {
  const { pid } = broker;
  await broker.lag?.();
  const before = usageOf(pid);
  let { residentBytes } = before;
  using _watch = setInterval(
    () => (residentBytes = Math.max(residentBytes, usageOf(pid).residentBytes)),
    MEMORY_SAMPLE_MS,
  );
  const { amount, seconds, latencies, lost } = await load.run(turnSeconds);
  const cost = (usageOf(pid).seconds - before.seconds) / amount;
  return {
    ...(row.protocol === 'kafka'
      ? { 'MB/s': amount / seconds / 1e6, 'CPU s/GB': cost * 1e9 }
      : { 'messages/s': amount / seconds, 'CPU us/message': cost * 1e6 }),
    ...(latencies.count > 0 && percentiles(latencies)),
    lost,
    'MB resident': residentBytes / 1e6,
    ...(broker.lag && { 'ms p99 of event loop lag': await broker.lag() }),
  };
}

function percentiles(latencies: Latencies): Figures {
  return Object.fromEntries([50, 99, 99.9].map((percent) => [`ms p${percent}`, latencies.percentile(percent)]));
}
