import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Logger, silentLogger } from '@robustmq/core';
import { type Config, loadConfig } from '@robustmq/core/internal/config';
import { type NodeWorld, type RunningNode, startNode } from '@robustmq/server';
import type { Io } from '../../src/cli/command.ts';
import { runCommand } from '../../src/cli/run.ts';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../src/node/plugins.ts';

export const FREE_PORTS = ['admin.port=0', 'brokers.mqtt.port=0', 'brokers.kafka.port=0'];

/**
 * A short form of 127.0.0.1 that a node treats as reachable by other machines, so that tests of open ports stay on
 * loopback.
 */
export const OPEN_HOST = '127.1';

/** Calls `run` with a temporary folder, which is deleted afterwards. */
export async function inFolder<T>(run: (folder: string) => Promise<T>): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'robust-node-'));
  try {
    return await run(folder);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

export function configIn(folder: string, sets: readonly string[] = []): Promise<Config> {
  return loadConfig({
    env: {},
    cwd: folder,
    sets: [...FREE_PORTS, ...sets],
    engines: FIRST_PARTY_ENGINES,
    brokers: FIRST_PARTY_BROKERS,
  });
}

export interface TestNodeOptions {
  readonly sets?: readonly string[];
  readonly world?: Partial<NodeWorld>;
  /** Changes the config before the start. */
  readonly change?: (config: Config) => Config;
}

/** Runs a complete node in this process, on free ports and in its own folder. */
export function withNode<T>(
  options: TestNodeOptions,
  run: (node: RunningNode, folder: string) => Promise<T>,
): Promise<T> {
  return inFolder(async (folder) => {
    const config = await configIn(folder, options.sets);
    const node = await startNode(options.change?.(config) ?? config, { logger: silentLogger, ...options.world });
    try {
      return await run(node, folder);
    } finally {
      await node.stop();
    }
  });
}

export function urlOf(node: RunningNode): string {
  const admin = node.listeners().find(({ protocol }) => protocol === 'admin');
  return `http://127.0.0.1:${admin?.port}`;
}

export function portOf(node: RunningNode, protocol: string): number {
  return node.listeners().find((listener) => listener.protocol === protocol)?.port ?? 0;
}

export interface CommandResult {
  readonly code: number;
  readonly out: string;
  readonly error: string;
}

/** Runs a command of the CLI in this process. */
export async function command(
  words: readonly string[],
  options: {
    readonly node?: RunningNode;
    readonly cwd?: string;
    readonly stdin?: string | Uint8Array;
    readonly isTerminal?: boolean;
    readonly signal?: AbortSignal;
    readonly env?: Io['env'];
  } = {},
): Promise<CommandResult> {
  let out = '';
  let error = '';
  const io: Io = {
    env: { ...options.env, ...(options.node === undefined ? {} : { ROBUST_ADMIN_URL: urlOf(options.node) }) },
    cwd: options.cwd ?? tmpdir(),
    stdin: Object.assign(inputOf(options.stdin ?? ''), { isTTY: options.isTerminal === true }),
    isTerminal: options.isTerminal === true,
    isOutputTerminal: options.isTerminal === true,
    out: (text) => {
      out += text;
    },
    error: (text) => {
      error += text;
    },
    signal: options.signal ?? new AbortController().signal,
  };
  const code = await runCommand(words, io);
  return { code, out, error: withoutProgress(error) };
}

/**
 * Strips progress lines. Commands print them only after running for a second, which in tests happens only on a busy
 * machine.
 */
export function withoutProgress(error: string): string {
  return error.replaceAll(/^\d\S* (of \d.*|shards to move.*)\n/gm, '');
}

async function* inputOf(text: string | Uint8Array): AsyncGenerator<Uint8Array> {
  yield Buffer.from(text);
}

/** A logger that records its messages. */
export function recordingLogger(): Logger & { readonly lines: string[] } {
  const lines: string[] = [];
  const add = (_fields: object, message: string): void => {
    lines.push(message);
  };
  const logger: Logger & { readonly lines: string[] } = {
    lines,
    debug: add,
    info: add,
    warn: add,
    error: add,
    child: () => logger,
  };
  return logger;
}
