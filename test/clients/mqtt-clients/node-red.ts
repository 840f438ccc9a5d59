import { globSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePort } from '../../support/free-port.ts';
import { Daemon } from '../../support/servers/daemon.ts';
import { BUILD_DIR } from './program.ts';

const [RED = 'node-red is not installed: run tools/install/mqtt-clients.sh'] = globSync(
  join(BUILD_DIR, 'node-red@*/node_modules/node-red/red.js'),
);

/** Node-RED without its editor, not yet started. */
export async function nodeRed(directory: string, flows: readonly object[]): Promise<Daemon> {
  await writeFile(join(directory, 'flows.json'), JSON.stringify(flows));
  // override any package.json in a parent folder
  await writeFile(join(directory, 'package.json'), JSON.stringify({ type: 'commonjs' }));
  const settings = { httpAdminRoot: false, httpNodeRoot: false, uiHost: '127.0.0.1', telemetry: { enabled: false } };
  await writeFile(join(directory, 'settings.js'), `module.exports = ${JSON.stringify(settings)};`);
  return new Daemon([process.execPath, RED, '-u', directory, '-p', `${await freePort()}`, 'flows.json']);
}
