/**
 * `npm run bench -- cost [--only wide,narrow --engine memory --allocators 20 --bin OTHER/bin/robust-server]`: promises
 * and heap bytes for a Kafka batch of one record. `--allocators` lists the functions that allocate most, and
 * `--bin bench/peers/bytes/yardstick/server.ts` measures the yardstick.
 */
import { parseArgs } from 'node:util';
import { selectByName } from '../../support/select.ts';
import { measureCost, NARROW, WIDE } from './meter.ts';

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string' },
    engine: { type: 'string' },
    allocators: { type: 'string', default: '0' },
    bin: { type: 'string' },
  },
});
const top = Number(flags.allocators);
const sets = flags.engine === undefined ? [] : [`defaults.engine=${flags.engine}`];
for (const [, workload] of selectByName({ wide: WIDE, narrow: NARROW }, flags.only)) {
  const cost = await measureCost({ ...workload, sets, bin: flags.bin, withAllocators: top > 0 });
  for (const [name, { promises, bytes, micros, allocators }] of Object.entries(cost)) {
    const counts = `${promises.toFixed(2)} promises, ${Math.round(bytes)} bytes`;
    console.log(`${name}, ${workload.partitions} in a request: ${counts}, about ${micros.toFixed(1)} µs`);
    const largest = Object.entries(allocators).sort((a, b) => b[1] - a[1]);
    for (const [where, size] of largest.slice(0, top)) console.log(`${size.toFixed(0).padStart(8)} ${where}`);
  }
}
