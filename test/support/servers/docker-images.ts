import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** The container that testcontainers 12.2 starts to clean up if this process is killed. */
const REAPER = 'testcontainers/ryuk:0.14.0';
const PULL_TIMEOUT_MS = 90_000;

/**
 * Disables the reaper if its image is unavailable. Containers are then removed when a test ends, but not when it is
 * killed.
 */
export async function disableReaperIfUnavailable(): Promise<void> {
  if (!(await isImageAvailable(process.env.RYUK_CONTAINER_IMAGE ?? REAPER)))
    process.env.TESTCONTAINERS_RYUK_DISABLED ??= 'true';
}

export async function hasLocalImage(image: string): Promise<boolean> {
  try {
    await docker('image', 'inspect', image);
    return true;
  } catch {
    return false;
  }
}

const availability = new Map<string, Promise<boolean>>();

/**
 * Whether the image is present or can be pulled. The result is cached, because an unreachable registry can take long to
 * fail.
 */
export function isImageAvailable(image: string): Promise<boolean> {
  const known = availability.get(image) ?? (async () => (await hasLocalImage(image)) || (await pull(image)))();
  availability.set(image, known);
  return known;
}

/** The published image if it is available. Otherwise builds a local one, which can take minutes. */
export async function publishedOrBuilt(published: string, name: 'azurite' | 'postgres'): Promise<string> {
  if (await isImageAvailable(published)) return published;
  await promisify(execFile)(join(import.meta.dirname, '../../../docker/build-test-image.sh'), [name]);
  return `robustmq/${name}:dev`;
}

async function pull(image: string): Promise<boolean> {
  try {
    await docker('pull', '--quiet', image);
    return true;
  } catch {
    return false;
  }
}

const docker = (...args: string[]): Promise<unknown> =>
  promisify(execFile)('docker', args, { timeout: PULL_TIMEOUT_MS });
