import { BROKER_API_VERSION, type BrokerDefinition } from '../../broker.ts';
import { ENGINE_API_VERSION, type EngineDefinition } from '../../engine.ts';
import { RobustError } from '../../runtime/errors.ts';
import { systemClock } from '../../runtime/system.ts';
import { checkDefinition } from './definition.ts';
import type { PluginKind } from './names.ts';
import { isRecord, resolvePlugin } from './resolve.ts';
import type { PluginSource } from './source.ts';

/** The server's built-in plug-ins: maps each name to a function that imports it. Core itself has none. */
export type PluginTable = ReadonlyMap<string, () => Promise<unknown>>;

export interface LoadOptions {
  /** The folder from which `./path` and packages are resolved: that of the config file. */
  readonly from: string;
  readonly table: PluginTable;
}

/** The error codes for loading a plug-in. Documented in docs/metrics-and-errors.md. */
export const PLUGIN_CODES = [
  'PLUGIN_NOT_FOUND',
  'PLUGIN_LOAD_FAILED',
  'PLUGIN_NO_EXPORT',
  'PLUGIN_INVALID',
  'PLUGIN_API_VERSION',
  'PLUGIN_NAME_CLASH',
] as const;

export type PluginCode = (typeof PLUGIN_CODES)[number];

const IMPORT_TIMEOUT_MS = 30_000;

export interface LoadedPlugin<Definition> {
  readonly definition: Definition;
  /** `first-party`, `package robust-engine-x`, or the path of a file. */
  readonly source: string;
  /** The imported URL, so that another process can import it too; `undefined` for a built-in plug-in. */
  readonly url: string | undefined;
}

/** @throws RobustError with one of {@link PLUGIN_CODES} */
export async function loadEngine(use: string, options: LoadOptions): Promise<LoadedPlugin<EngineDefinition>> {
  return await load('engine', ENGINE_API_VERSION, use, options);
}

/** @throws RobustError with one of {@link PLUGIN_CODES} */
export async function loadBroker(use: string, options: LoadOptions): Promise<LoadedPlugin<BrokerDefinition>> {
  return await load('broker', BROKER_API_VERSION, use, options);
}

async function load<Definition>(
  kind: PluginKind,
  apiVersion: number,
  use: string,
  options: LoadOptions,
): Promise<LoadedPlugin<Definition>> {
  const source = resolvePlugin(kind, use, options);
  let module: unknown;
  try {
    module = await withImportTimeout(
      source.kind === 'first-party' ? options.table.get(source.expectedName)?.() : import(source.url),
    );
  } catch (error) {
    const reason = error instanceof Error ? error.message.split('\n')[0] : String(error);
    throw new RobustError(
      'PLUGIN_LOAD_FAILED',
      `${kind} ${use} (${source.text}) failed while it was loaded: ${reason}`,
      {
        hint: 'The cause is in the plug-in: check that its own dependencies are installed',
        cause: error,
      },
    );
  }
  const value = definitionOf(kind, use, source, module);
  checkDefinition(kind, value, { use, source, wanted: apiVersion, table: options.table });
  const url = source.kind === 'first-party' ? undefined : source.url;
  // checkDefinition has validated every field
  return { definition: value as Definition, source: source.text, url };
}

/** A top-level await in a plug-in may never settle. Node would then exit silently with code 13, or hang forever. */
async function withImportTimeout(importing: Promise<unknown> | undefined): Promise<unknown> {
  const { promise: timedOut, reject } = Promise.withResolvers<never>();
  // reject on the next iteration, which keeps the process alive to handle the error
  const end = (): void => void setImmediate(() => reject(new Error('its import never ends (a top-level await?)')));
  const timer = systemClock.timer(IMPORT_TIMEOUT_MS, end);
  // `beforeExit` means that the event loop is empty, so nothing can settle the import any more
  process.once('beforeExit', end);
  try {
    return await Promise.race([importing, timedOut]);
  } finally {
    timer.cancel();
    process.off('beforeExit', end);
  }
}

/** The default export; a CommonJS package compiled from ESM hides it one level deeper. */
function definitionOf(kind: PluginKind, use: string, source: PluginSource, module: unknown): Record<string, unknown> {
  let value: unknown = isRecord(module) ? module.default : undefined;
  if (isRecord(value) && isRecord(value.default) && !('open' in value)) value = value.default;
  if (isRecord(value) && ('open' in value || 'apiVersion' in value)) return value;
  throw new RobustError(
    'PLUGIN_NO_EXPORT',
    `${kind} ${use} (${source.text}) has no default export that is ${kind === 'engine' ? 'an engine' : 'a broker'}`,
    { hint: `It must say: export default define${kind === 'engine' ? 'Engine' : 'Broker'}({...})` },
  );
}
