import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { afterEach } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { openRaftMeta } from '../../src/index.ts';

/** Meta as nodes open it, with threads, files and sockets that are gone after each test. */
export function realNodes() {
  const cleanups = [];
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });

  async function folder() {
    const path = await mkdtemp(join(tmpdir(), 'robust-raft-'));
    cleanups.push(() => rm(path, { recursive: true, force: true }));
    return path;
  }

  async function node(options = {}) {
    const data = await folder();
    const [dir, alone] = [join(data, 'raft'), join(data, 'meta')];
    await mkdir(alone);
    return { dir, alone, host: '127.0.0.1', port: await freePort(), logger: silentLogger, ...options };
  }

  async function open(options) {
    const meta = await openRaftMeta(options);
    cleanups.push(() => meta.close());
    return meta;
  }

  async function token(text) {
    const file = join(await folder(), 'token');
    await writeFile(file, text);
    return file;
  }

  /** A first member, and how others join it. */
  async function found(options = {}) {
    const tokenFile = await token(TOKEN);
    const first = await node({ begin: { kind: 'init', tokenFile }, ...options });
    const one = await open(first);
    one.member.letIn();
    return { first, one, begin: { kind: 'join', at: first.advertised ?? `127.0.0.1:${first.port}`, tokenFile } };
  }

  return { node, open, token, found };
}

export const TOKEN = 'a secret that somebody chose';

export function tlsOf(name, authority) {
  const pem = (file) => readFileSync(new URL(`../../../test/certificates/${file}.pem`, import.meta.url));
  return { cert: pem(name), key: pem(`${name}-key`), ca: pem(authority) };
}
