/**
 * `npm test -- matrix [--engines a,b --pair a:b,b:c --seed S --seconds N]` moves topics live between every two engines,
 * in both directions, while Kafka and MQTT clients write and read them. The real node is killed with -9 in the middle
 * of each move. Everything acknowledged is then compared with what is stored: nothing may be lost, repeated or
 * renumbered.
 *
 * With `--seconds`, pairs run in an order set by the seed until the time is up. Prints a row for each pair and a final
 * line of JSON, and exits with 1 on any violation. A failed group's data is kept.
 */
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { Random } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { seed as defaultSeed } from '../../support/seeds.ts';
import { dataFollows, ENGINES, type Pair, pairsOf, Stores } from './engines.ts';
import { Group } from './group.ts';
import { isClean, line, type Row, TABLE_HEADER } from './row.ts';

/** The number of pairs that share a node. */
const GROUP_SIZE = 6;

const { values: flags } = parseArgs({
  options: {
    engines: { type: 'string', default: ENGINES.map(({ name }) => name).join(',') },
    pair: { type: 'string' },
    seed: { type: 'string', default: String(defaultSeed) },
    seconds: { type: 'string', default: 'Infinity' },
  },
});
const seed = Number(flags.seed);
const began = performance.now();
const all = choosePairs();
const groups = groupsOf(all, new SeededRandom(seed));
const dir = await mkdtemp(join(tmpdir(), 'robust-matrix-'));
const stores = new Stores();
const rows: Row[] = [];
let current: Group | undefined;
let isAborted = false;
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, abortRun);
let failures = 0;
console.log(`seed ${seed}, data in ${dir}\n${TABLE_HEADER}`);
for (const [index, pairs] of groups.entries()) {
  if (isAborted || (index > 0 && elapsedSeconds() > Number(flags.seconds))) break;
  await runGroup(pairs, index);
}
await stores.stop();
const isComplete = rows.length > 0 && (flags.seconds !== 'Infinity' || rows.length === all.length);
const clean = failures === 0 && isComplete && rows.every(isClean);
report();
if (clean) await rm(dir, { recursive: true });
process.exit(clean ? 0 : 1);

async function runGroup(pairs: readonly Pair[], index: number): Promise<void> {
  const place = `matrix-${index + 1}`;
  const groupDir = join(dir, place);
  await mkdir(groupDir);
  const random = new SeededRandom(seed + index);
  const group = new Group({ pairs, place, dir: groupDir, stores, random });
  current = group;
  try {
    const found = await group.run();
    rows.push(...found);
    for (const row of found) {
      console.log(line(row, seed));
      for (const detail of row.details) console.error(`  ${detail}`);
    }
    if (found.every(isClean)) await rm(groupDir, { recursive: true });
    else console.error(`The group's data was kept in ${groupDir}`);
  } catch (error) {
    failures++;
    const names = pairs.map(({ from, to }) => `${from.name}:${to.name}`).join(', ');
    console.error(`The group's data was kept in ${groupDir}\nThe server's log:\n${group.log}`);
    console.error(`${names} with seed ${seed}:`, error);
  }
}

/** Stops all processes, and keeps the data. */
function abortRun(signal: NodeJS.Signals): void {
  isAborted = true;
  console.error(`${signal}: aborting`);
  const end = () => process.exit(1);
  Promise.all([current?.kill(), stores.stop()]).then(end, end);
}

function choosePairs(): Pair[] {
  const names = flags.engines.split(',');
  const members = names.map((name) => ENGINES.find((member) => member.name === name) ?? exitWithUnknownName(name));
  const pairs = pairsOf(members);
  if (flags.pair === undefined) return pairs;
  return flags.pair
    .split(',')
    .map((name) => pairs.find(({ from, to }) => `${from.name}:${to.name}` === name) ?? exitWithUnknownName(name));
}

function exitWithUnknownName(name: string): never {
  console.error(
    `There is no ${name}. The engines are: ${ENGINES.map((member) => member.name).join(', ')}; a pair is a:b.`,
  );
  process.exit(2);
}

/** Returns the groups in random order, each with pairs of one kind. */
function groupsOf(pairs: readonly Pair[], random: Random): Pair[][] {
  const mixed = shuffled(pairs, random);
  const kinds = [mixed.filter(dataFollows), mixed.filter((pair) => !dataFollows(pair))];
  const parts = kinds.flatMap((kind) => {
    const count = Math.ceil(kind.length / GROUP_SIZE);
    return Array.from({ length: count }, (_, i) => kind.filter((_pair, at) => at % count === i));
  });
  return shuffled(parts, random);
}

function shuffled<T>(items: readonly T[], random: Random): T[] {
  return items
    .map((item) => ({ item, at: random.next() }))
    .sort((a, b) => a.at - b.at)
    .map(({ item }) => item);
}

function elapsedSeconds(): number {
  return Math.round((performance.now() - began) / 100) / 10;
}

function report(): void {
  const sum = (read: (row: Row) => number) => rows.reduce((total, row) => total + read(row), 0);
  console.log(
    JSON.stringify({
      seed,
      pairs: rows.length,
      of: all.length,
      inTheMiddle: rows.filter(({ wasInTheMiddle }) => wasInTheMiddle).length,
      segments: sum(({ segments }) => segments),
      bytes: sum(({ bytes }) => bytes),
      acknowledged: sum(({ acknowledged }) => acknowledged),
      lost: sum(({ lost }) => lost),
      repeated: sum(({ repeated }) => repeated),
      renumbered: sum(({ renumbered }) => renumbered),
      other: sum(({ other }) => other),
      lostWithProcess: sum(({ lostWithProcess }) => lostWithProcess),
      groupsFailed: failures,
      seconds: elapsedSeconds(),
      clean,
    }),
  );
}
