import { readFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { allMutants } from '../mutants/all.ts';
import { describeMutants } from '../mutants/describe.ts';
import { runMutant } from '../mutants/run.ts';
import { checks } from '../src/promises.ts';

const mutants = await allMutants();
const long = new Set(checks.filter(({ isLong }) => isLong).map(({ id }) => id));

describe('the check named in caughtBy catches', () => {
  // mutants that are slow or need their own process run only in `npm test -- mutants`
  const quick = mutants.filter(({ caughtBy, needsOwnProcess: apart }) => !long.has(caughtBy) && apart !== true);

  it.each(quick.map((mutant) => [mutant.stage === 'engine' ? 'an engine' : 'a shard', mutant.name, mutant] as const))(
    '%s that %s',
    async (_, __, mutant) => {
      const { caught, message } = await runMutant(mutant, 'meant');
      expect(caught).toBe(true);
      expect(message).toContain(`${mutant.caughtBy} MUST`);
    },
    60_000,
  );
});

describe('a mutant', () => {
  it('is one of at least 25, all with distinct names', () => {
    expect(mutants.length).toBeGreaterThanOrEqual(25);
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
  });

  it('names existing checks and the incident that it imitates', () => {
    const ids = new Set(checks.map(({ id }) => id));
    for (const { caughtBy, alsoFails, mayFail = [], incident, name, stage, file } of mutants) {
      for (const id of [caughtBy, ...alsoFails, ...mayFail]) expect(ids, file).toContain(id);
      expect(alsoFails, file).not.toContain(caughtBy);
      expect(incident.length, file).toBeGreaterThan(30);
      expect(name, file).not.toContain('|');
      expect(file.startsWith(`${stage}/`), file).toBe(true);
    }
  });

  it("is listed in the mutants' README", async () => {
    const page = new URL('../mutants/README.md', import.meta.url);
    expect(await readFile(page, 'utf8'), 'run node tools/suites/mutants.ts --docs').toBe(describeMutants(mutants));
  });
});

describe('a failure', () => {
  it('reports the promise, its reason, the observed result and the rerun command', async () => {
    const mutant = mutants.find(({ file }) => file === 'engine/ignores-max-bytes');
    if (mutant === undefined) throw new Error('the mutant engine/ignores-max-bytes does not exist');
    const { message } = await runMutant(mutant, 'meant', 7);
    expect(message).toContain('SHARD-071 MUST return at least one batch, even if it exceeds maxBytes');
    expect(message).toContain('bytes were read');
    expect(message).toContain('why: If nothing is returned, a consumer');
    expect(message).toContain('run just this: npx --no-install robust-conformance <module> --only SHARD-071 --seed 7');
  });
});
