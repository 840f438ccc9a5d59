import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { UNAVAILABLE } from '../../faults/chaos/namespaces.ts';

/** The last release. */
export const RELEASE = { commit: 'acb6e1c88', version: '0.1.3' };
/** The first start of each version compiles its sources, while the other nodes and the load keep the machine busy. */
export const START_TIMEOUT_MS = 180_000;
/** Where tools/install/release.sh installs releases. */
const RELEASES = join(process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'), 'releases');

/** Returns the release's server executable, or exits if it is not installed. */
export function requireRelease(commit: string = RELEASE.commit): string {
  if (existsSync(join(RELEASES, commit, '.installed'))) return join(RELEASES, commit, 'bin/robust-server');
  console.log(
    `Commit ${commit} is not installed. Run \`tools/install/release.sh ${commit}\`; in a shallow clone, \`git fetch --unshallow\` first.`,
  );
  process.exit(UNAVAILABLE);
}
