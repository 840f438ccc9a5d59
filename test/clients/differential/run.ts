/** Plays seeded scenarios against the original brokers and against our nodes. README.md has the flags. */
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { seed as defaultSeed } from '../../support/seeds.ts';
import { againstOriginal, type Comparison, type Steps, shrink, throughFault } from './compare.ts';
import type { Interrupt, Protocol } from './protocol.ts';
import { startCluster, startNode, startOriginal, type Target } from './targets.ts';

const INTERRUPT: Interrupt = { do: 'interrupt' };
const FAULTS = ['restart', 'kill', 'failover'];

const { values: flags } = parseArgs({
  options: {
    protocols: { type: 'string', default: 'mqtt,amqp,kafka,rocketmq' },
    modes: { type: 'string', default: ['original', ...FAULTS].join() },
    scenarios: { type: 'string', default: '200' },
    seed: { type: 'string', default: String(defaultSeed) },
    shrink: { type: 'string', default: '1' },
    original: { type: 'string' },
    steps: { type: 'string' },
  },
});
const modes = flags.modes.split(',');
const seeds = Array.from({ length: Number(flags.scenarios) }, (_, at) => Number(flags.seed) + at);
let [passed, failed] = [0, 0];

for (const name of flags.protocols.split(',')) {
  const { protocol }: { protocol: Protocol<unknown> } = await import(`./${name}/index.ts`);
  for (const mode of modes)
    for (const version of versionsOf(protocol, mode)) {
      const targets: Target[] = [];
      try {
        await runMode(protocol, mode, await prepare(protocol, mode, targets, version), version);
      } finally {
        await Promise.all(targets.map((target) => target.stop()));
      }
    }
}
console.log(`${passed} passed, ${failed} failed`);
// a play that timed out may still hold connections
process.exit(failed === 0 ? 0 : 1);

function versionsOf({ versions }: Protocol<unknown>, mode: string): readonly (string | undefined)[] {
  if (versions === undefined || FAULTS.includes(mode)) return [undefined];
  if (flags.original === undefined) return versions;
  if (!versions.includes(flags.original)) throw new Error(`--original must be ${versions.join(' or ')}.`);
  return [flags.original];
}

/** Starts the brokers of a mode, and adds them to `targets`. */
async function prepare(
  protocol: Protocol<unknown>,
  mode: string,
  targets: Target[],
  version?: string,
): Promise<Comparison> {
  const started = async <T extends Target>(start: Promise<T>): Promise<T> => {
    targets.push(await start);
    return await start;
  };
  if (mode === 'restart') return throughFault(protocol, await started(startNode(protocol, 'stop')));
  if (mode === 'kill') return throughFault(protocol, await started(startNode(protocol, 'kill')));
  if (mode === 'failover') return throughFault(protocol, await started(startCluster(protocol)));
  if (!['original', 'cluster', 'self'].includes(mode)) throw new Error(`Unknown mode ${mode}: see README.md.`);
  const original = await started(startOriginal(protocol, version));
  if (mode === 'self') return againstOriginal(protocol, original, original);
  const ours = await started(mode === 'cluster' ? startCluster(protocol) : startNode(protocol, 'kill'));
  return againstOriginal(protocol, original, ours);
}

async function runMode(
  protocol: Protocol<unknown>,
  mode: string,
  compare: Comparison,
  version?: string,
): Promise<void> {
  const began = performance.now();
  const chosen = FAULTS.includes(mode) ? seedsOfFault(mode) : seeds;
  const failures: { seed: number; steps: Steps; lines: string[] }[] = [];
  for (let from = 0; from < chosen.length; from += protocol.batchSize) {
    const batch = chosen.slice(from, from + protocol.batchSize);
    const scenarios = batch.map((seed) => scenario(protocol, seed, FAULTS.includes(mode), version));
    for (const [at, lines] of (await compare(scenarios)).entries())
      if (lines.length > 0) failures.push({ seed: batch[at], steps: scenarios[at], lines });
  }
  passed += chosen.length - failures.length;
  failed += failures.length;
  const seconds = Math.round((performance.now() - began) / 1000);
  const title = [protocol.name, mode, version].filter(Boolean).join(', ');
  console.log(`${title}: ${failures.length} of ${chosen.length} scenarios differ (${seconds} s)`);
  for (const [at, failure] of failures.entries()) {
    const shrunk = at < Number(flags.shrink) ? await shrink(failure.steps, compare) : undefined;
    console.log(`seed ${failure.seed}:`);
    if (shrunk !== undefined) console.log(`[${shrunk.steps.map((step) => JSON.stringify(step)).join(',\n ')}]`);
    console.log((shrunk ?? failure).lines.join('\n'));
  }
}

/** Assigns each scenario one of the requested faults, and returns the seeds that get this one. */
function seedsOfFault(fault: string): number[] {
  if (flags.steps !== undefined) return seeds;
  const asked = modes.filter((mode) => FAULTS.includes(mode));
  return seeds.filter((seed) => asked[seed % asked.length] === fault);
}

function scenario(protocol: Protocol<unknown>, seed: number, hasFault: boolean, version?: string): Steps {
  if (flags.steps !== undefined) return JSON.parse(readFileSync(flags.steps, 'utf8'));
  const random = new SeededRandom(seed);
  const steps = protocol.generate(random, version);
  return hasFault ? steps.toSpliced(1 + Math.floor(random.next() * steps.length), 0, INTERRUPT) : steps;
}
