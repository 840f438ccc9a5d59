import { writeFileSync } from 'node:fs';
import { build } from 'rolldown';

/** In the folder of its sources, so that their relative paths stay valid. */
export const COMMONJS_TESTING = 'dist/testing/index';
const TYPES = `import type * as esm from '../testing.js' with { 'resolution-mode': 'import' };
export type BrokerOptions = esm.BrokerOptions;
export type StartedBroker = esm.StartedBroker;
export type TestBroker = esm.TestBroker;
export declare const startBroker: typeof esm.startBroker;
`;

/** Writes the test broker as CommonJS into a copy of the server, because Jest's `require` cannot load an ES module. */
export async function writeCommonJsTesting(folder = 'built/server'): Promise<void> {
  await build({
    input: 'server/dist/testing.js',
    platform: 'node',
    tsconfig: false,
    output: { file: `${folder}/${COMMONJS_TESTING}.cjs`, format: 'cjs' },
  });
  writeFileSync(`${folder}/${COMMONJS_TESTING}.d.cts`, TYPES);
}
