import { conformance } from '@robustmq/conformance';
import { describe, it } from 'vitest';
import { isFullRun } from '../../../test/support/seeds.ts';
import { imageEngine } from './image-engine.ts';

/**
 * Checks that image readers pass core's guard and meet the contract for readers and copies. The slow checks run only in
 * `npm run test:all`.
 */
conformance({ describe, it, engine: imageEngine, quick: !isFullRun });
