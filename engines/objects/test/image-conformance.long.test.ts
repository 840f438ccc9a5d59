import { conformance } from '@robustmq/conformance';
import { describe, it } from 'vitest';
import { isWhole } from '../../../test/support/seeds.ts';
import { imageEngine } from './image-engine.ts';

/**
 * What a reader of images gives passes core's guard, and keeps what the contract says of readers and copies; what takes
 * long is for `npm run test:all`.
 */
conformance({ describe, it, engine: imageEngine, quick: !isWhole });
