// Sends mutated requests to the Kafka broker: `node brokers/kafka/test/mutate/run.ts --frames 1000000 --seed 1`.
import { parseArgs } from 'node:util';
import { mutate } from './mutate.ts';

const { values } = parseArgs({
  options: { frames: { type: 'string', default: '100000' }, seed: { type: 'string', default: '1' } },
});
const [frames, seed] = [Number(values.frames), Number(values.seed)];
const since = performance.now();
const report = await mutate({ frames, seed });
for (const fault of report.faults) console.error(`${fault}\n`);
const seconds = ((performance.now() - since) / 1000).toFixed(0);
console.log(
  `seed ${seed}: ${report.frames} frames in ${seconds} s, ${report.survived} left the connection open; heap ${report.heap.join(', ')} MiB; ${report.faults.length} faults`,
);
if (report.faults.length > 0) process.exitCode = 1;
