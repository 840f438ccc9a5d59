import { isAbsolute, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ServiceAddress } from './service-world.ts';

/** What is being tested, as needed for the command line. */
export interface CommandOptions {
  /** A package or a path, as a user would type it. A URL is converted to a path. */
  readonly module?: string | undefined;
  readonly config?: string | undefined;
  readonly service?: ServiceAddress | 'host:port' | undefined;
  readonly restartService?: string | undefined;
}

/**
 * The command that reruns the suite, without the check and the seed. Without `--no-install`, npx would look
 * up an uninstalled command's name in the registry, where anyone could claim it.
 */
export function commandFor({ module, config, service, restartService }: CommandOptions): string {
  return [
    'npx --no-install robust-conformance',
    module === undefined ? '<module>' : quoted(asUserPath(module)),
    ...(config === undefined ? [] : ['--config', config.startsWith('<') ? config : quoted(config)]),
    ...(service === undefined
      ? []
      : ['--service', service === 'host:port' ? '<host:port>' : quoted(addressOf(service))]),
    ...(restartService === undefined ? [] : ['--restart-service', quoted(restartService)]),
  ].join(' ');
}

/**
 * The full command line to rerun one check. It sets ROBUST_CONFORMANCE_EFFORT if that was above 1, since a shorter run
 * might not reach the failure.
 */
export function rerunCommand(
  command: string,
  again: { id: string; seed: number; effort: number; timeoutMs?: number | undefined },
): string {
  const effort = again.effort > 1 ? `ROBUST_CONFORMANCE_EFFORT=${again.effort} ` : '';
  const timeout = again.timeoutMs === undefined ? '' : ` --timeout ${again.timeoutMs / 1000}`;
  return `${effort}${command}${timeout} --only ${again.id} --seed ${again.seed}`;
}

/** Quotes any string as a single shell word. */
function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

function asUserPath(module: string): string {
  if (!module.startsWith('file:')) return module;
  const path = fileURLToPath(module);
  const from = relative(process.cwd(), path);
  return from.startsWith('..') || isAbsolute(from) ? path : `.${sep}${from}`;
}

function addressOf({ host, port }: ServiceAddress): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}
