import { execFile, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ServerProcess } from '../../support/server-process.ts';

const run = promisify(execFile);

/** Mosquitto's clients against a node, in each version of the protocol. */
describe('mosquitto clients', () => {
  let data: string;
  let server: ServerProcess;

  beforeAll(async () => {
    data = await mkdtemp(join(tmpdir(), 'robust-mosquitto-'));
    server = new ServerProcess({ data });
    await server.ready();
  });

  afterAll(async () => {
    await server.kill();
    await rm(data, { recursive: true });
  });

  const addressArgs = (): string[] => ['-h', '127.0.0.1', '-p', String(server.ports.mqtt)];

  async function publish(...args: string[]): Promise<{ stdout: string; stderr: string }> {
    return run('mosquitto_pub', [...addressArgs(), ...args], { timeout: 30_000 });
  }

  /**
   * Starts mosquitto_sub with line-buffered output, since it buffers on a pipe, and waits for its SUBACK. `lines`
   * resolves with its output when it exits.
   */
  async function subscribe(...args: string[]): Promise<{ lines: Promise<string[]> }> {
    const child = spawn('stdbuf', ['-oL', 'mosquitto_sub', ...addressArgs(), '-d', '-W', '30', ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let out = '';
    let subscribed: () => void = () => {};
    const ready = new Promise<void>((resolve) => {
      subscribed = resolve;
    });
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      out += text;
      if (out.includes('Subscribed (mid')) subscribed();
    });
    const lines = new Promise<string[]>((resolve) =>
      child.on('close', () => resolve(out.split('\n').filter((line) => line.startsWith('got ')))),
    );
    await Promise.race([ready, lines]);
    return { lines };
  }

  test.each(['31', '311', '5'])(
    'version %s: a subscriber receives messages published with every version',
    async (version) => {
      const { lines } = await subscribe(
        '-V',
        version,
        '-t',
        `t/${version}/+`,
        '-q',
        '1',
        '-C',
        '6',
        '-F',
        'got %t %q %p',
      );
      for (const from of ['31', '311', '5'])
        for (const qos of ['0', '1'])
          await publish('-V', from, '-t', `t/${version}/${from}`, '-q', qos, '-m', `by ${from}`);
      expect(await lines).toEqual(
        ['31', '311', '5'].flatMap((from) => ['0', '1'].map((qos) => `got t/${version}/${from} ${qos} by ${from}`)),
      );
    },
  );

  test('a thousand lines, in order', async () => {
    const { lines } = await subscribe('-t', 'lines', '-q', '1', '-C', '1000', '-F', 'got %p');
    const publisher = spawn('mosquitto_pub', [...addressArgs(), '-t', 'lines', '-q', '1', '-l'], {
      stdio: ['pipe', 'inherit', 'inherit'],
    });
    publisher.stdin.end(Array.from({ length: 1000 }, (_, line) => `${line}\n`).join(''));
    expect(await lines).toEqual(Array.from({ length: 1000 }, (_, line) => `got ${line}`));
  });

  test('request and response with MQTT 5 properties', async () => {
    const { lines } = await subscribe('-V', '5', '-t', 'ask', '-q', '1', '-C', '1', '-F', 'got %R %D %C %P %p');
    const properties = ['response-topic', 'answer', 'correlation-data', 'c7', 'content-type', 'text/plain'];
    const args = [0, 2, 4].flatMap((from) => ['-D', 'publish', ...properties.slice(from, from + 2)]);
    await publish('-V', '5', '-t', 'ask', '-q', '1', '-m', 'why', ...args, '-D', 'publish', 'user-property', 'k', 'v');
    expect(await lines).toEqual(['got answer c7 text/plain k:v why']);
  });
});
