/** Runs before each test file. */
import fc from 'fast-check';
import { seed } from './seeds.ts';

fc.configureGlobal({ seed });
