/**
 * Installs the prerequisites of test suites. Each `need` names a script `tools/install/NAME.sh` and its arguments, such
 * as `kafka` or `commands kcat`. A script does nothing if everything is already installed.
 */
import { spawnSync } from 'node:child_process';
import { homedir } from 'node:os';
import { join } from 'node:path';

/** Exits if a script fails. The script prints the reason. */
export function install(...needs: readonly string[]): void {
  for (const need of new Set(needs)) {
    const [script, ...args] = installCommand(need);
    const { status } = spawnSync(script, args, { stdio: 'inherit' });
    if (status !== 0) process.exit(1);
  }
}

export function installCommand(need: string): readonly string[] {
  const [name, ...args] = need.split(' ');
  return [join(import.meta.dirname, `${name}.sh`), ...args];
}

/** The path of a program that `conda.sh FOLDER` has installed. */
export function condaProgram(folder: string, name: string = folder): string {
  return join(process.env.ROBUST_CACHE || join(homedir(), '.cache/robustmq'), folder, 'bin', name);
}
