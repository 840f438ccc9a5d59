/**
 * For `npm test -- stryker` and `npm test -- stryker-engine`. engines/segment-store/test/README.md lists the surviving
 * mutants. `STRYKER_SHARD=2/3` mutates a third of the files.
 */
import { globSync } from 'node:fs';

const [shard, shards] = (process.env.STRYKER_SHARD ?? '1/1').split('/').map(Number);
const project = process.env.ROBUST_TEST_PROJECT ?? 'mutation';

/** The files to mutate, keyed by the project in `vitest.config.ts` that tests them. */
const MUTATED = {
  mutation: [
    'core/src/guard/*.ts',
    'engines/segment-store/src/{checkpoint,disk-space,durable-file,file-cache,id-locks,ingest,instance-file}.ts',
    'engines/segment-store/src/{rebuild,sealed-segments,segment-table,write-back}.ts',
    'engines/segment-store/src/segment/!(open-segment|segment-reader|segment-writer).ts',
    'engines/segment-store/src/wal/*.ts',
  ],
  'mutation-engine': [
    'engines/segment-store/src/{checkpointer,open,store}.ts',
    'engines/segment-store/src/segment/{open-segment,segment-reader,segment-writer}.ts',
  ],
};

export default {
  testRunner: 'vitest',
  mutate: globSync(MUTATED[project])
    .sort()
    .filter((_, at) => at % shards === shard - 1),
  mutator: { excludedMutations: ['StringLiteral'] },
  coverageAnalysis: 'perTest',
  concurrency: 1,
  timeoutMS: 2500,
  // Stryker would ask TypeScript's JavaScript API to rewrite it, and this compiler has none
  tsconfigFile: 'no-such.json',
  ignorePatterns: ['**/dist', 'data', 'packed'],
  reporters: ['progress-append-only', 'clear-text', 'json'],
  clearTextReporter: { allowColor: false, logTests: false },
  jsonReporter: { fileName: `.cache/${project}.json` },
  tempDirName: '.cache/stryker',
};
