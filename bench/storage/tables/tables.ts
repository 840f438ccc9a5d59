/**
 * `npm run bench -- tables [--only encoding,latency,memory,freshness,backfill] [--tables 1000] [--backlog 500]
 * [--seconds 8] [--every 5] [--records 1000000]`. `--backlog` is in MB for all tables together, `--seconds` is the
 * length of a round of `latency` and `freshness`, `--every` is the commit interval of `memory` and `freshness` in
 * seconds, and `--records` is the size of `backfill`.
 */
import { tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { machineFacts } from '../../support/machine.ts';
import { selectByName } from '../../support/select.ts';
import { backfill } from './backfill.ts';
import { encoding } from './encoding.ts';
import { freshness, latency, memory } from './workloads.ts';

const text = { type: 'string' } as const;
const { values: flags } = parseArgs({
  options: { only: text, tables: text, backlog: text, seconds: text, every: text, records: text },
});
const sizes = {
  tables: Number(flags.tables ?? 1000),
  backlogBytes: Number(flags.backlog ?? 500) * 1e6,
  seconds: Number(flags.seconds ?? 8),
  everySeconds: Number(flags.every ?? 5),
  records: Number(flags.records ?? 1e6),
};
const parts = selectByName({ encoding, latency, memory, freshness, backfill }, flags.only);
console.log(await machineFacts(tmpdir()));
for (const [, run] of parts) await run(sizes);
