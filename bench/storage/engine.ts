/**
 * `npm run bench -- engine <module> [<module>...] [--seconds 0.3] [--repeat 3] [--segments 100] [--in-flight 1,64,256]
 * [--dir /tmp] [--svg FILE]`: runs the same workloads in turn on each engine and on the raw disk, and produces a table
 * and a chart. A module is a package, a path, or the name of an engine in this repository. Append `=settings.yaml` to
 * give it settings.
 */
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { loadSubject, type Subject } from '@robustmq/conformance';
import { median } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';
import { chartOf, formatRatio, formatValue, type Row, ratioOf } from './engine-chart.ts';
import { RawDisks, type Workload, workloads } from './engine-work.ts';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '0.3' },
    repeat: { type: 'string', default: '3' },
    segments: { type: 'string', default: '100' },
    'in-flight': { type: 'string', default: '1,64,256' },
    dir: { type: 'string', default: tmpdir() },
    svg: { type: 'string', default: 'bench-engine.svg' },
  },
});
if (positionals.length === 0)
  throw new Error('name the engines to compare, for example: npm run bench -- engine memory local-file ./mine.ts');

// npm runs scripts in the repository root and passes the caller's directory in INIT_CWD
const cwd = process.env.INIT_CWD ?? process.cwd();
const subjects = await Promise.all(positionals.map(load));
const directory = await mkdtemp(join(flags.dir, 'robust-bench-'));
process.env.TMPDIR = directory;
const disks = new RawDisks(directory);
// an engine may be waiting only for a timer, and the system clock's timers do not keep the process alive
const awake = setInterval(() => {}, 60_000);
try {
  const facts = await machineFacts(directory);
  const repeat = Number(flags.repeat);
  const names = subjects.map(({ definition }) => definition.name);
  console.log(
    `${facts}\n\n${repeat} rounds each, in alternating order; results are medians; (x) is how many times better than the disk alone\n`,
  );
  console.log(
    `${'work'.padEnd(52)} ${'the disk alone'.padStart(22)} ${names.map((name) => name.padStart(30)).join(' ')}`,
  );
  const rows: Row[] = [];
  const options = {
    seconds: Number(flags.seconds),
    segments: Number(flags.segments),
    inFlight: flags['in-flight'].split(',').map(Number),
  };
  for (const work of workloads(disks, options)) {
    const row = await measure(work, repeat);
    rows.push(row);
    console.log(line(row));
  }
  const svg = resolve(cwd, flags.svg);
  await writeFile(svg, chartOf(names, rows, facts));
  console.log(`\nchart: ${svg}`);
} finally {
  clearInterval(awake);
  disks.close();
  await rm(directory, { recursive: true });
}

function load(text: string): Promise<Subject> {
  const [module = '', config] = text.split('=');
  const own = resolve(import.meta.dirname, '../../engines', module);
  return loadSubject(/^[a-z0-9-]+$/.test(module) && existsSync(own) ? own : module, { cwd, config });
}

async function measure(work: Workload, repeat: number): Promise<Row> {
  const raws: number[] = [];
  const engines = subjects.map((): number[] => []);
  for (let round = 0; round < repeat; round++) {
    const turns = [
      async (dir: string) => void raws.push(await work.raw(dir)),
      ...subjects.map((subject, i) => async (dir: string) => {
        const value = await work.engine(subject, dir);
        if (value !== undefined) engines[i]?.push(value);
      }),
    ];
    // alternate the order, so that the aftereffects of one run affect the others equally
    for (const turn of round % 2 === 0 ? turns : turns.toReversed()) {
      const dir = join(directory, 'round');
      await mkdir(dir);
      await turn(dir);
      await rm(dir, { recursive: true });
    }
  }
  const values = engines.map((all) => (all.length === 0 ? undefined : median(all)));
  return { name: work.name, unit: work.unit, raw: median(raws), engines: values };
}

function line(row: Row): string {
  const cells = row.engines.map((value) =>
    (value === undefined ? 'n/a' : `${formatValue(value)} ${row.unit} (${formatRatio(ratioOf(row, value))})`).padStart(
      30,
    ),
  );
  return `${row.name.padEnd(52)} ${`${formatValue(row.raw)} ${row.unit}`.padStart(22)} ${cells.join(' ')}`;
}
