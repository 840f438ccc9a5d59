import { describe, it } from 'node:test';
import { conformance } from '@robustmq/conformance';
import engine from '../src/index.ts';

// Registers one test for each guarantee of the engine contract. Guarantees that the engine's capabilities do not claim
// are not tested.
conformance({ describe, it, engine, module: import.meta.resolve('../src/index.ts') });
