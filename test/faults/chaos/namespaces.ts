import { spawnSync } from 'node:child_process';

/** The exit code of a suite that cannot run on this machine: see tools/suites/tally.ts. */
export const UNAVAILABLE = 69;

const UNSHARE_FLAGS = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];
const IN_NAMESPACES_VARIABLE = 'ROBUST_TEST_IN_NAMESPACES';

/**
 * Re-runs this program in its own network, mount and PID namespaces, and exits with it. That network has only loopback,
 * and however the run ends, no rule, mount or server outlives it.
 * @returns true inside the namespaces; false if they are not permitted
 */
export function enterNamespaces(): boolean {
  if (process.env[IN_NAMESPACES_VARIABLE] !== undefined && process.pid === 1) {
    // the first process of a namespace receives only the signals that it handles
    for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
    return spawnSync('ip', ['link', 'set', 'lo', 'up']).status === 0;
  }
  if (spawnSync('unshare', [...UNSHARE_FLAGS, 'ip', 'link', 'set', 'lo', 'up']).status !== 0) return false;
  const env = { ...process.env, [IN_NAMESPACES_VARIABLE]: '1' };
  process.exit(spawnSync('unshare', [...UNSHARE_FLAGS, ...process.argv], { stdio: 'inherit', env }).status ?? 1);
}
