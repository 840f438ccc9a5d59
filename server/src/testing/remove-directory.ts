import { rmSync } from 'node:fs';

const MAX_ATTEMPTS = 10;

/**
 * Removes a directory in which the node's threads may still create files. On Node 20, `rmSync`'s own retries do not
 * list the directory again.
 */
export function removeDirectory(path: string): void {
  for (let attempt = 1; ; attempt++)
    try {
      rmSync(path, { recursive: true, force: true });
      return;
    } catch (error) {
      if (attempt === MAX_ATTEMPTS) throw error;
    }
}
