import { describe, it } from 'node:test';
import { conformance } from '@robustmq/conformance';
import engine from '../src/index.ts';

// Runs one test for each guarantee of the engine contract. Capabilities that the engine does not declare are not
// tested.
conformance({ describe, it, engine, module: import.meta.resolve('../src/index.ts') });
