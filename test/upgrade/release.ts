import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { UNAVAILABLE } from '../chaos/namespaces.ts';

export const RELEASE = '015ad3f6';
/** Where tools/install/release.sh installs that release. */
const INSTALLED = join(process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'), 'releases', RELEASE);

/** Returns the release's server executable, or exits if it is not installed. */
export function requireRelease(): string {
  if (existsSync(join(INSTALLED, '.installed'))) return join(INSTALLED, 'bin/robust-server');
  console.log(
    `Commit ${RELEASE} is not installed. Run \`npm test -- upgrade\`; in a shallow clone, \`git fetch --unshallow\` first.`,
  );
  process.exit(UNAVAILABLE);
}
