import { spawn } from 'node:child_process';
import { createHash, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The path of Debian's Chromium, which `tools/install/mqtt-clients.sh` installs where possible. */
export const CHROMIUM: string | undefined = ['/usr/bin/chromium'].find(existsSync);

const MQTT_JS = join(import.meta.dirname, '../../../node_modules/mqtt/dist/mqtt.min.js');
const TIMEOUT_MS = 60_000;

/**
 * Runs `body` as an async function in a page with MQTT.js and returns its result. `certificate` is the PEM file of the
 * server to trust.
 */
export async function inChromium(body: string, certificate: string): Promise<unknown> {
  const answer = `(async () => {${body}})().catch(String).then((result) =>
    fetch('/result', { method: 'POST', body: JSON.stringify(result) }))`;
  const page = `<!doctype html><script src="/mqtt.js"></script><script>${answer}</script>`;
  const { promise: result, resolve } = Promise.withResolvers<unknown>();
  const server = createServer(async (request, response) => {
    if (request.method === 'POST') resolve(JSON.parse(String(Buffer.concat(await request.toArray()))));
    response.end(request.url === '/mqtt.js' ? await readFile(MQTT_JS) : page);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');

  const profile = await mkdtemp(join(tmpdir(), 'robust-chromium-'));
  const key = new X509Certificate(await readFile(certificate)).publicKey.export({ type: 'spki', format: 'der' });
  const trusted = createHash('sha256').update(key).digest('base64');
  const args = [
    ...['--headless', '--disable-gpu', '--no-first-run', '--disable-background-networking', '--disable-dev-shm-usage'],
    // the sandbox needs more privileges than containers grant; the browser loads only this page
    '--no-sandbox',
    `--user-data-dir=${profile}`,
    `--ignore-certificate-errors-spki-list=${trusted}`,
    `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
  ];
  const browser = spawn(CHROMIUM ?? '', args, { stdio: 'ignore', detached: true });
  const ended = once(browser, 'exit');
  const late = AbortSignal.timeout(TIMEOUT_MS);
  try {
    return await Promise.race([result, ended.then(() => 'chromium has ended'), once(late, 'abort').then(() => 'late')]);
  } finally {
    // kill the whole process group
    if (browser.pid !== undefined && browser.exitCode === null) process.kill(-browser.pid, 'SIGKILL');
    await ended;
    server.close().closeAllConnections();
    await rm(profile, { recursive: true, force: true, maxRetries: 5 });
  }
}
