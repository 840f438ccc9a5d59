export type PluginKind = 'engine' | 'broker';

/**
 * No plug-in has these names, so their instances need no recorded owner. Never add to this list: a plug-in may already
 * have the name of any other built-in.
 */
const RESERVED_NAMES: Readonly<Record<PluginKind, readonly string[]>> = {
  engine: ['local-file', 'memory', 's3', 'hdfs'],
  broker: ['mqtt', 'kafka'],
};

export function isReservedName(kind: PluginKind, name: string): boolean {
  return RESERVED_NAMES[kind].includes(name);
}

/** The package of a built-in. As a value of `use`, it selects the same as the short name. */
export function builtInUse(kind: PluginKind, name: string): string {
  return `@robustmq/${kind}-${name}`;
}
