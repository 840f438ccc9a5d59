/**
 * Each mutant (a deliberate bug for mutation testing) quotes the source line that it replaces. Mutants do not run in
 * CI, so without this test an edit to such a line would go unnoticed.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import * as cluster from '../../core/test/sim/cluster/mutants.ts';
import * as core from '../../core/test/sim/mutants.ts';
import * as journal from '../../engines/journal/test/sim/mutants.ts';
import * as objects from '../../engines/objects/test/mutants/mutants.ts';
import * as meta from '../../meta/test/raft/sim/mutants.ts';

const BY_PACKAGE = { core: { ...core, ...cluster }, 'engines/journal': journal, 'engines/objects': objects, meta };

test.each(Object.entries(BY_PACKAGE))(
  'each line that a mutant of %s replaces occurs once in the source',
  (folder, lists) => {
    const changes = Object.values(lists).flatMap((mutants) => mutants.flatMap((mutant) => mutant.changes));
    const occurrences = ({ file, from }) =>
      readFileSync(join(import.meta.dirname, '../..', folder, 'src', file), 'utf8').split(from).length - 1;
    expect(changes.length).toBeGreaterThan(0);
    expect(changes.filter((change) => occurrences(change) !== 1)).toEqual([]);
  },
);
