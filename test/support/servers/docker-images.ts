import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** The container that testcontainers 12.2 starts to clean up if this process is killed. */
const REAPER = 'testcontainers/ryuk:0.14.0';
const PULL_TIMEOUT_MS = 90_000;
/**
 * Set ROBUST_MINIO_IMAGE to use another image, such as a mirror's. Docker Hub no longer serves MinIO's image without an
 * account.
 */
export const PUBLISHED_MINIO = process.env.ROBUST_MINIO_IMAGE ?? 'quay.io/minio/minio:RELEASE.2025-09-07T16-13-09Z';

type ImageName = 'minio' | 'versitygw' | 'azurite' | 'postgres' | 'hdfs' | 'node' | 'valkey';

/**
 * Disables the reaper if its image is unavailable. Containers are then removed when a test ends, but not when it is
 * killed.
 */
export async function disableReaperIfUnavailable(): Promise<void> {
  process.env.TESTCONTAINERS_RYUK_DISABLED ??= String(
    !(await isImageAvailable(process.env.RYUK_CONTAINER_IMAGE ?? REAPER)),
  );
}

const availability = new Map<string, Promise<boolean>>();

/**
 * Whether the image is present or can be pulled. The result is cached, because an unreachable registry can take long to
 * fail.
 */
function isImageAvailable(image: string): Promise<boolean> {
  const known = availability.get(image) ?? findOrPull(image);
  availability.set(image, known);
  return known;
}

/**
 * The published image if there is one and it is available. Otherwise builds a local one. That can take minutes, so call
 * this while a module loads, where no test's time limit applies.
 */
export async function testImage(name: ImageName, published?: string): Promise<string> {
  if (published !== undefined && (await isImageAvailable(published))) return published;
  await promisify(execFile)(join(import.meta.dirname, '../../../docker/build-test-image.sh'), [name]);
  return `robustmq/${name}:dev`;
}

async function findOrPull(image: string): Promise<boolean> {
  try {
    await docker('image', 'inspect', image).catch(() => docker('pull', '--quiet', image));
    return true;
  } catch {
    return false;
  }
}

const docker = (...args: string[]): Promise<unknown> =>
  promisify(execFile)('docker', args, { timeout: PULL_TIMEOUT_MS });
