export type PluginKind = 'engine' | 'broker';

/**
 * The built-ins of the first release. Never add to this list: a plug-in may already have the name of any later
 * built-in.
 */
const RESERVED_NAMES: Readonly<Record<PluginKind, readonly string[]>> = {
  engine: ['local-file', 'memory', 's3', 'hdfs'],
  broker: ['mqtt', 'kafka'],
};

export function isReservedName(kind: PluginKind, name: string): boolean {
  return RESERVED_NAMES[kind].includes(name);
}

/** The value of `use` that selects a built-in, even if a plug-in has its name. */
export function builtInUse(kind: PluginKind, name: string): string {
  return `@robustmq/${kind}-${name}`;
}
