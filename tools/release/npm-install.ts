import { execFileSync } from 'node:child_process';

const MAX_ATTEMPTS = 3;
/**
 * npm (seen with 11.19) can hang forever with no connection open. An attempt that takes this long is killed and
 * retried.
 */
const ATTEMPT_TIMEOUT_MS = 150_000;

/**
 * Runs `npm install` with `args` in `cwd`, preferring npm's cache.
 * @throws if it fails, or if every attempt times out
 */
export function npmInstall(
  cwd: string,
  env: NodeJS.ProcessEnv,
  args: readonly string[] = [],
  timeoutMs: number = ATTEMPT_TIMEOUT_MS,
): void {
  const all = ['install', '--silent', '--no-audit', '--no-fund', '--prefer-offline', ...args];
  for (let tried = 1; ; tried++)
    try {
      execFileSync('npm', all, {
        cwd,
        env,
        stdio: ['ignore', 'ignore', 'inherit'],
        timeout: timeoutMs,
        killSignal: 'SIGKILL',
      });
      return;
    } catch (error) {
      if ((error as { readonly code?: string }).code !== 'ETIMEDOUT' || tried === MAX_ATTEMPTS) throw error;
      console.error(`npm install did not finish in ${timeoutMs / 1000} s: retrying`);
    }
}
