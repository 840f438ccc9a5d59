import { execFileSync } from 'node:child_process';

const TRIES = 3;
/**
 * npm (seen with 11.19) can hang forever with no connection open. An attempt that takes this long is killed and
 * retried.
 */
const TRY_MS = 150_000;

/**
 * Runs `npm install` with the arguments `words` in `cwd`, preferring npm's cache.
 * @throws if it fails, or if every attempt times out
 */
export function npmInstall(
  cwd: string,
  env: NodeJS.ProcessEnv,
  words: readonly string[] = [],
  tryMs: number = TRY_MS,
): void {
  const all = ['install', '--silent', '--no-audit', '--no-fund', '--prefer-offline', ...words];
  for (let tried = 1; ; tried++)
    try {
      execFileSync('npm', all, {
        cwd,
        env,
        stdio: ['ignore', 'ignore', 'inherit'],
        timeout: tryMs,
        killSignal: 'SIGKILL',
      });
      return;
    } catch (error) {
      if ((error as { readonly code?: string }).code !== 'ETIMEDOUT' || tried === TRIES) throw error;
      console.error(`npm install did not finish in ${tryMs / 1000} s: retrying`);
    }
}
