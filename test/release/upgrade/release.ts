import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { UNAVAILABLE } from '../../faults/chaos/namespaces.ts';

export const RELEASE = '015ad3f6';
/** The version that each later release reports. */
export const VERSIONS: Readonly<Record<string, string>> = { a633bc55: '0.1.0', c070b21f: '0.1.1', '6e520497': '0.1.2' };
export const LATEST = '6e520497';
/** Where tools/install/release.sh installs releases. */
const RELEASES = join(process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'), 'releases');

/** Returns the release's server executable, or exits if it is not installed. */
export function requireRelease(commit: string = RELEASE): string {
  if (existsSync(join(RELEASES, commit, '.installed'))) return join(RELEASES, commit, 'bin/robust-server');
  console.log(
    `Commit ${commit} is not installed. Run \`npm test -- upgrade\`; in a shallow clone, \`git fetch --unshallow\` first.`,
  );
  process.exit(UNAVAILABLE);
}
