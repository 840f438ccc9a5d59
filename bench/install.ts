import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

/** Runs `tools/install-NAME.sh` for each need, such as `kafka` or `commands kcat`. Exits if one fails: it has said why. */
export function install(...needs: readonly string[]): void {
  for (const need of new Set(needs)) {
    const [name, ...words] = need.split(' ');
    const { status } = spawnSync(join(import.meta.dirname, `../tools/install-${name}.sh`), words, { stdio: 'inherit' });
    if (status !== 0) process.exit(1);
  }
}
