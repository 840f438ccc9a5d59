// ../runners.long.test.ts runs this file with node:test in a separate process. It is named so that vitest does not pick
// it up.
import { describe, it } from 'node:test';
import { conformance } from '@robustmq/conformance';
import memory from '@robustmq/engine-memory';

conformance({ describe, it, engine: memory });
