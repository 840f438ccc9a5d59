import { readFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { afterEach, expect } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { openRaftMeta } from '../../src/index.ts';

/** Opens Meta as a real node does, with threads, files and sockets that are cleaned up after each test. */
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

  /** Starts the first member and returns the options for joining it. */
  async function createCluster(options = {}) {
    const tokenFile = await token(TOKEN);
    const first = await node({ begin: { kind: 'init', tokenFile }, ...options });
    const one = await open(first);
    one.member.letIn();
    return { first, one, begin: { kind: 'join', at: first.advertised ?? `127.0.0.1:${first.port}`, tokenFile } };
  }

  /** Starts three voters. `nodes` are their options and `metas` the opened instances. */
  async function three(options = {}) {
    const { first, one, begin } = await createCluster(options);
    const others = [await node({ begin, nodeId: 2, ...options }), await node({ begin, nodeId: 3, ...options })];
    const metas = [one, ...(await Promise.all(others.map(open)))];
    for (const { member } of metas) member.letIn();
    for (const meta of metas) await expect.poll(() => votersOf(meta)).toEqual([1, 2, 3]);
    return { nodes: [first, ...others], metas, begin };
  }

  /** Starts opening a node that has to wait. `detail` is what /readyz would report, and `stop` acts like SIGTERM. */
  function opening(options) {
    const abort = new AbortController();
    let waiting: { health(): { detail: string } } | undefined;
    const opened = open({ ...options, signal: abort.signal, opening: (meta) => (waiting = meta) });
    const ended = opened.then(
      () => 'opened',
      () => 'interrupted',
    );
    const stop = () => {
      abort.abort();
      return ended;
    };
    cleanups.push(stop);
    return { opened, stop, detail: () => waiting?.health().detail ?? '' };
  }

  return { node, open, opening, token, createCluster, three };
}

export async function votersOf(meta) {
  return (await meta.member.status()).members.filter(({ isVoter }) => isVoter).map(({ id }) => id);
}

export const TOKEN = 'a secret that somebody chose';

export function tlsOf(name, authority) {
  const pem = (file) => readFileSync(new URL(`../../../test/support/certificates/${file}.pem`, import.meta.url));
  return { cert: pem(name), key: pem(`${name}-key`), ca: pem(authority) };
}
