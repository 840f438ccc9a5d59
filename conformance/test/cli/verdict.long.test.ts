import { describe, expect, it } from 'vitest';
import { MEMORY_ENGINE } from '../../mutants/mutant.ts';
import type { Facts } from '../../src/check.ts';
import { formatCard, formatFailure } from '../../src/cli/card.ts';
import { formatMarkdown } from '../../src/cli/markdown.ts';
import type { Proof } from '../../src/cli/prove.ts';
import { judge } from '../../src/cli/verdict.ts';
import { checks } from '../../src/promises.ts';

function cardWith(facts: Facts, passed: readonly string[] = []): string {
  const proof = proofOf(facts, passed);
  return formatCard(proof, judge(proof));
}

function proofOf(facts: Facts, passed: readonly string[]): Proof {
  const subject = {
    definition: MEMORY_ENGINE,
    module: './engine',
    source: 'engine.ts',
    url: undefined,
    configFile: undefined,
    config: {},
  };
  return {
    subject,
    tested: { name: 'engine.ts', sha256: undefined, settings: {} },
    seed: 1,
    contract: 0.1,
    suite: '0.1.0',
    cards: [{ stage: 'engine', passed, failed: [], notClaimed: [], seconds: 1, facts }],
    facts,
    skipped: [],
    rates: undefined,
    seconds: 1,
  };
}

describe('the scorecard', () => {
  it('truncates a long failure and shows how to reproduce it', () => {
    const seen = Array.from({ length: 5000 }, (_, i) => `- ${i}`).join('\n');
    const failure = { id: 'SHARD-001', stage: 'engine', level: 'MUST', promise: 'p', why: 'w', at: [], run: 'npx x' };
    const lines = formatFailure({ ...failure, seen }).split('\n');
    expect(lines.slice(-3)).toEqual(['        - 39', '        ... and 4960 more lines', '  run   npx x']);
  });

  it('is green when the whole suite passed, and only then', () => {
    const all = checks.map(({ id }) => id);
    const whole = proofOf({}, all);
    expect(cardWith({}, all)).toContain('\nAll MUST passed.\n');
    expect(formatMarkdown(whole, judge(whole))).toContain(`-${all.length}%20passed-brightgreen)`);
    const part = proofOf({}, all.slice(1));
    expect(cardWith({}, all.slice(1))).toContain('a partial run: 1 checks were left out');
    expect(formatMarkdown(part, judge(part))).toContain('1%20left%20out-lightgrey)');
  });

  it('never reads as passed while a durability claim is untested', () => {
    const untested = ['SHARD-200', 'SHARD-315'];
    const proof = proofOf(
      {},
      checks.map(({ id }) => id).filter((id) => !untested.includes(id)),
    );
    proof.subject.definition = {
      ...MEMORY_ENGINE,
      capabilities: { ...MEMORY_ENGINE.capabilities, durability: 'fsync' },
    };
    Object.assign(proof.cards[0], { notClaimed: untested, notTested: [{ id: 'SHARD-315', reason: 'install strace' }] });
    const verdict = judge(proof);
    expect(verdict).toMatchObject({ allMustPassed: true, isDurabilityProven: false, notClaimed: untested });
    expect(formatCard(proof, verdict)).toMatch(
      /Not tested:\n.*synced.*install strace\n\nNo MUST failed, but .* NOT proven/,
    );
    expect(formatMarkdown(proof, verdict)).toContain('durability%20not%20proven-yellow)');
  });

  it('explains how to run the cases that there was no time for', () => {
    const card = cardWith({
      tornTails: { tried: 300, of: 1136 },
      bitFlips: { tried: 7, of: 7 },
      bitFlipsOpen: { tried: 6, of: 7 },
    });
    expect(card).toMatch(
      /torn tails +300 of 1136 \(all of them: ROBUST_CONFORMANCE_EFFORT=1000 and --only SHARD-220\)/,
    );
    expect(card).toMatch(/bit flips +7 of 7$/m);
    expect(card).toMatch(/bit flips open +6 of 7 \(.* --only SHARD-223\)/);
  });

  it('reports when an engine changes files outside ctx.fs, where no fault can be injected', () => {
    const card = cardWith({ faultSteps: { tried: 4, of: 4 }, faultsPastCtxFs: 'not tried: there are some' });
    expect(card).toMatch(/fault steps +4 of 4$/m);
    expect(card).toMatch(/faults past ctx fs +not tried: there are some$/m);
  });
});
