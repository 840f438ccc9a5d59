import { writeFileSync } from 'node:fs';
import { build } from 'rolldown';

/** In the folder of its sources, so that their relative paths stay valid. */
const ENTRY = 'built/server/dist/testing/index';
const TYPES = `import type * as esm from '../testing.js' with { 'resolution-mode': 'import' };
export type BrokerOptions = esm.BrokerOptions;
export type TestBroker = esm.TestBroker;
export declare const startBroker: typeof esm.startBroker;
`;

/** Writes `robustmq/testing` as CommonJS, because Jest's `require` cannot load an ES module. */
export async function writeCommonJsTesting(): Promise<void> {
  await build({
    input: 'server/dist/testing.js',
    platform: 'node',
    tsconfig: false,
    output: { file: `${ENTRY}.cjs`, format: 'cjs' },
  });
  writeFileSync(`${ENTRY}.d.cts`, TYPES);
}
