// Usage: node score.ts [NAME...] [--full]
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { BASES, type Base, findStore, REPORTS } from './reports.ts';
import { startService } from './service.ts';

const COMMAND = fileURLToPath(new URL('../../bin/robust-conformance.js', import.meta.url));
const ENGINE = fileURLToPath(new URL('./engine.ts', import.meta.url));
const TIMEOUT_MS = 30 * 60_000;

export interface StoreResult {
  readonly exitCode: number | null;
  /** The IDs of the failed checks, or `undefined` if the suite printed no scorecard. */
  readonly failed: readonly string[] | undefined;
  readonly seconds: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the suite's command with these flags on a base or a bug. */
export async function runStore(name: string, flags: readonly string[] = ['--store']): Promise<StoreResult> {
  const { base } = findStore(name);
  const dir = await mkdtemp(join(tmpdir(), 'reported-bug-'));
  const service = base.startsWith('http-') ? await startService() : undefined;
  try {
    const config = join(dir, 'config.json');
    await writeFile(config, JSON.stringify(settingsOf(base, dir)));
    const args = [COMMAND, ENGINE, '--json', '--config', config, ...flags];
    if (service !== undefined) args.push('--service', service.address);
    const startedAt = performance.now();
    const child = spawn(process.execPath, args, { env: { ...process.env, REPORTED_STORE: name }, timeout: TIMEOUT_MS });
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
    const seconds = (performance.now() - startedAt) / 1000;
    return { exitCode: child.exitCode, failed: failedChecks(stdout), seconds, stdout, stderr };
  } finally {
    await service?.close();
    await rm(dir, { recursive: true, force: true });
  }
}

function settingsOf(base: Base, dir: string): object {
  const service = { host: '{host}', port: '{port}', namespace: '{world}', requestTimeoutMs: 2000 };
  const shortWaits = { flushIntervalMs: 5, idleFlushMs: 1 };
  return {
    'file-objects': { ...shortWaits, dir: join(dir, 'objects') },
    'log-key-value': {},
    'http-objects': { ...shortWaits, ...service },
    'http-key-value': service,
  }[base];
}

function failedChecks(stdout: string): string[] | undefined {
  try {
    const { failures }: { failures: { id: string }[] } = JSON.parse(stdout);
    return [...new Set(failures.map(({ id }) => id))];
  } catch {
    return undefined;
  }
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({ allowPositionals: true, options: { full: { type: 'boolean' } } });
  const names = positionals.length > 0 ? positionals : [...BASES, ...REPORTS.map(({ name }) => name)];
  const bugs = names.filter((name) => findStore(name).bug !== undefined);
  const failedBases = new Set<Base>();
  let caught = 0;
  for (const name of [...names.filter((each) => !bugs.includes(each)), ...bugs]) {
    const { base, bug } = findStore(name);
    const { exitCode, failed, seconds, stdout, stderr } = await runStore(name, values.full ? [] : ['--store']);
    let verdict = 'unknown';
    if (failed !== undefined && exitCode === 0) verdict = bug ? 'missed' : 'passed';
    else if (failed?.length && exitCode === 1 && !failedBases.has(base)) verdict = bug ? 'caught' : 'failed';
    console.log(`${name.padEnd(28)}${verdict.padEnd(9)}exit ${exitCode}  ${seconds.toFixed(1)} s  ${failed ?? ''}`);
    if (verdict === 'caught') caught++;
    if (verdict !== 'failed' && verdict !== 'unknown') continue;
    if (!failedBases.has(base)) console.error(stdout || stderr);
    if (bug === undefined) failedBases.add(base);
    process.exitCode = 1;
  }
  console.log(`Caught ${caught} of ${bugs.length} bugs.`);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main();
