import { readFile, writeFile } from 'node:fs/promises';
import { isIPv6 } from 'node:net';
import { join } from 'node:path';
import type { Config } from '@robustmq/core/internal/config';

const LOOPBACK_OF: Readonly<Record<string, string>> = { '0.0.0.0': '127.0.0.1', '::': '::1' };

/** Writes the Admin API's local URL to the data directory, for the image's health check, which cannot see the flags. */
export async function recordAdminAddress({ data, admin }: Config, port: number): Promise<void> {
  const host = LOOPBACK_OF[admin.host] ?? admin.host;
  const text = `${admin.tls === undefined ? 'http' : 'https'}://${isIPv6(host) ? `[${host}]` : host}:${port}\n`;
  const file = join(data, 'ADMIN');
  // a full disk would lose the file's contents
  if ((await readFile(file, 'utf8').catch(() => '')) !== text) await writeFile(file, text, { mode: 0o600 });
}
