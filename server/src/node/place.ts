import { hash } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { hostname, uptime } from 'node:os';
import { join } from 'node:path';
import type { NodeParts } from './node-parts.ts';

/**
 * Identifies the data directory during one boot. A block-level copy keeps the inode, but is on another device or under
 * another boot.
 */
export async function placeOf({ config, machineClock }: NodeParts): Promise<string> {
  const { dev, ino, birthtimeNs } = await stat(join(config.data, 'FORMAT'), { bigint: true });
  const boot = await readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(
    () => `${hostname()} ${Math.round((machineClock.wall() / 1000 - uptime()) / 60)}`,
  );
  return hash('sha256', [boot, dev, ino, birthtimeNs].join()).slice(0, 24);
}
