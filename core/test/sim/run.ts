// `npm run sim`: runs the simulations seed by seed, in one thread, on a virtual clock.
//   --seeds N     number of seeds; 200 by default
//   --from N      the first seed
//   --seed N      run one seed and print its trace
//   --mutants     run each mutant until a seed detects it
//   --only NAME   `nodes`, `operators`, `handovers`, `half-dead`, `clocks`, `full-disks`, `mtu`,
//                 `members`, `meta`, `founding`, `rejoin`, `journal` or `io-errors`
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { MUTANTS as JOURNAL_MUTANTS } from '../../../engines/journal/test/sim/mutants.ts';
import { World as Journal } from '../../../engines/journal/test/sim/world.ts';
import { loadIoErrorWorld } from '../../../engines/segment-store/test/sim/load.ts';
import { FOUNDING_MUTANTS } from '../../../meta/test/raft/founding/mutants.ts';
import { World as Founding } from '../../../meta/test/raft/founding/world.ts';
import { loadMetaWorld } from '../../../meta/test/raft/sim/load.ts';
import { LOG_MUTANTS, META_MUTANTS } from '../../../meta/test/raft/sim/mutants.ts';
import { World as Members } from '../../../meta/test/raft/sim/world.ts';
import { withBrokenCopy } from '../../../test/support/broken-copy.ts';
import { ROOT } from '../../../test/support/root.ts';
import { seed as defaultSeed } from '../../../test/support/seeds.ts';
import { ClockWorld } from './cluster/clock-world.ts';
import { FULL_DISK_MUTANTS, FullDiskWorld } from './cluster/full-disk-world.ts';
import { HalfDeadWorld } from './cluster/half-dead-world.ts';
import { HandoverWorld } from './cluster/handover-world.ts';
import { MtuWorld } from './cluster/mtu-world.ts';
import {
  CLOCK_MUTANTS,
  HALF_DEAD_MUTANTS,
  HANDOVER_MUTANTS,
  MTU_MUTANTS,
  OPERATOR_MUTANTS,
} from './cluster/mutants.ts';
import { OperatorWorld } from './cluster/operator-world.ts';
import { REJOIN_MUTANTS, RejoinWorld } from './cluster/rejoin-world.ts';
import { MUTANTS } from './mutants.ts';
import { World as Nodes } from './world.ts';

const WORLDS = [
  {
    name: 'nodes',
    what: 'five nodes that share one Meta',
    run: async (seed, core) => runWorld(new Nodes(seed, core)),
    mutants: { folder: join(ROOT, 'core'), entry: 'index.ts', all: MUTANTS },
  },
  {
    name: 'operators',
    what: 'an operator who joins, drains, stops and removes nodes',
    run: async (seed, core) => runWorld(new OperatorWorld(seed, core)),
    mutants: { folder: join(ROOT, 'core'), entry: 'index.ts', all: OPERATOR_MUTANTS },
  },
  {
    name: 'handovers',
    what: 'faults while a stopping node hands its shards over in batches',
    run: async (seed, core) => runWorld(new HandoverWorld(seed, core)),
    mutants: { folder: join(ROOT, 'core'), entry: 'index.ts', all: HANDOVER_MUTANTS },
  },
  {
    name: 'half-dead',
    what: 'nodes with a bad disk, a broken link or too much load',
    run: async (seed, core) => runWorld(new HalfDeadWorld(seed, core)),
    mutants: { folder: join(ROOT, 'core'), entry: 'index.ts', all: HALF_DEAD_MUTANTS },
  },
  {
    name: 'full-disks',
    what: 'an operator who frees space when all disks are full',
    run: async (seed, core) => runWorld(new FullDiskWorld(seed, core)),
    mutants: { folder: join(ROOT, 'core'), entry: 'index.ts', all: FULL_DISK_MUTANTS },
  },
  {
    name: 'mtu',
    what: 'a node that loses large messages',
    run: async (seed, core) => runWorld(new MtuWorld(seed, core)),
    mutants: { folder: join(ROOT, 'core'), entry: 'index.ts', all: MTU_MUTANTS },
  },
  {
    name: 'clocks',
    what: 'a machine with a wrong clock, whose nodes crash and are replaced',
    run: async (seed, core) => runWorld(new ClockWorld(seed, core)),
    mutants: { folder: join(ROOT, 'core'), entry: 'index.ts', all: CLOCK_MUTANTS },
  },
  {
    name: 'members',
    what: "the Raft log that Meta's members replicate",
    run: async (seed, source) => runWorld(new Members(seed, source?.RaftLog)),
    mutants: { folder: join(ROOT, 'meta'), entry: 'raft/log/raft-log.ts', all: LOG_MUTANTS },
  },
  {
    name: 'meta',
    what: 'clients of a Meta that is replicated with Raft',
    run: async (seed, _source, mutant) => runWorld(new (await metaWorld(mutant?.copy))(seed)),
    mutants: { folder: join(ROOT, 'meta'), entry: 'raft/log/raft-log.ts', all: META_MUTANTS },
  },
  {
    name: 'founding',
    what: 'nodes that found a cluster from meta.addrs',
    run: async (seed, source) => runWorld(new Founding(seed, source)),
    mutants: { folder: join(ROOT, 'meta'), entry: 'raft/founding.ts', all: FOUNDING_MUTANTS },
  },
  {
    name: 'rejoin',
    what: 'members that return with an empty disk',
    run: async (seed, core) => runWorld(new RejoinWorld(seed, core)),
    mutants: { folder: join(ROOT, 'core'), entry: 'index.ts', all: REJOIN_MUTANTS },
  },
  {
    name: 'journal',
    what: 'segments of the journal on three to six nodes',
    run: async (seed, source, mutant) => runWorld(new Journal(seed, source, mutant?.world)),
    mutants: { folder: join(ROOT, 'engines/journal'), entry: 'open.ts', all: JOURNAL_MUTANTS },
  },
  {
    name: 'io-errors',
    what: 'a segment store whose disk returns errors and recovers',
    run: async (seed) => runWorld(new (await loadIoErrorWorld())(seed)),
    mutants: { all: [] },
  },
];

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '200' },
    seed: { type: 'string' },
    from: { type: 'string', default: String(defaultSeed) },
    mutants: { type: 'boolean', default: false },
    only: { type: 'string' },
  },
});
const worlds = WORLDS.filter(({ name }) => values.only === undefined || values.only === name);
if (worlds.length === 0) {
  console.error(`--only ${values.only}: expected one of ${WORLDS.map(({ name }) => name).join(', ')}`);
  process.exit(2);
}
const metaWorlds = new Map();
const seeds = Number(values.seeds);
const first = Number(values.from);
let passed = 0;
let failed = 0;

for (const world of worlds)
  if (values.seed !== undefined) await replay(world, Number(values.seed));
  else if (values.mutants) await catchMutants(world);
  else await runSeeds(world);
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);

/** Loads the Meta simulation, once for each copy of the source code. */
function metaWorld(copy = '') {
  metaWorlds.set(copy, metaWorlds.get(copy) ?? loadMetaWorld(copy));
  return metaWorlds.get(copy);
}

async function runWorld(world) {
  const violations = await world.run();
  return { violations, trace: world.trace };
}

function recordResult(hasPassed) {
  if (hasPassed) passed++;
  else failed++;
}

async function replay({ what, run }, seed) {
  const { violations, trace } = await run(seed);
  console.log(`${what}\n${trace.join('\n')}\n${violations.join('\n')}`);
  recordResult(violations.length === 0);
}

async function runSeeds({ what, run }) {
  const started = performance.now();
  for (let seed = first; seed < first + seeds; seed++) {
    const { violations } = await run(seed);
    recordResult(violations.length === 0);
    if (violations.length > 0)
      console.log(
        `seed ${seed}: ${violations[0]}${violations.length > 1 ? ` (and ${violations.length - 1} more)` : ''}`,
      );
  }
  console.log(`${what}: ${seeds} seeds in ${Math.round((performance.now() - started) / 1000)} s`);
}

async function catchMutants({ what, run, mutants: { folder, entry, all } }) {
  // a simulation that always fails would seem to detect every mutant
  const [fault] = all.length > 0 ? (await run(first)).violations : [];
  if (fault !== undefined) throw new Error(`${what}: seed ${first} fails without a mutant: ${fault}`);
  for (const mutant of all) {
    const detection = await withBrokenCopy(folder, mutant, entry, async (source, copy) => {
      for (let seed = first; seed < first + seeds; seed++) {
        const { violations } = await run(seed, source, { ...mutant, copy });
        if (violations.length > 0) return `seed ${seed}: ${violations[0].split('\n')[0].slice(0, 160)}`;
      }
      return undefined;
    });
    recordResult(detection !== undefined);
    console.log(
      `${detection === undefined ? '!! MISSED' : 'ok'} ${mutant.name}${detection === undefined ? '' : `\n   ${detection}`}`,
    );
  }
}
