/**
 * Finds the owner of an instance from a release that recorded none. A built-in that is added from now on always has a
 * record, so it needs no entry here.
 */
import type { JsonSchema, Meta } from '@robustmq/core';
import { type PluginKind, recordedEngine } from '@robustmq/core/internal';

export interface Instance {
  readonly kind: PluginKind;
  readonly name: string;
  /** The name of its engine or broker. */
  readonly type: string;
  /** As in `DataDirectory`. */
  readonly wasPublic?: boolean;
}

export interface Owner {
  readonly isBuiltIn: boolean;
  /** False if a plug-in on `@robustmq/engine-objects` would have written the same rows as the built-in. */
  readonly isCertain: boolean;
}

const BUILT_IN: Owner = { isBuiltIn: true, isCertain: true };
const PLUG_IN: Owner = { isBuiltIn: false, isCertain: true };

export async function inferOwner(meta: Meta, instance: Instance): Promise<Owner | undefined> {
  const { kind, name, type, wasPublic = false } = instance;
  const has = async (key: string): Promise<boolean> => (await meta.get(key)) !== undefined;
  if (kind === 'broker' && type === 'rocketmq' && (await has('topic/__robust.rocketmq'))) return BUILT_IN;
  if (!(await storesData(meta, instance))) return undefined;
  // the only release in which a plug-in could have this name gave brokers no Meta
  if (kind === 'broker') return type === 'amqp' ? BUILT_IN : PLUG_IN;
  if (type === 'journal' && (await has(`engines/${name}/ensemble`))) return BUILT_IN;
  // the release that added the built-in also began to make the data directory private
  if (type === 'azure' && (await has(`engines/${name}/medium`))) return { isBuiltIn: !wasPublic, isCertain: false };
  return PLUG_IN;
}

export async function storesData(meta: Meta, { kind, name, type }: Instance): Promise<boolean> {
  const hasRows = async (prefix: string): Promise<boolean> =>
    (await meta.list({ prefix, limit: 1 })).entries.length > 0;
  if (kind === 'broker') return hasRows(`brokers/${name}/`);
  const engine = await recordedEngine(meta, name);
  // `openInstance` refuses an engine of another name
  if (engine !== undefined) return engine === type;
  return (await hasRows(`engines/${name}/`)) || (await hasRows(`instances/${name}@`));
}

/** Every engine on `@robustmq/engine-objects` has this setting. */
export function mayShareFormat({ configSchema }: { readonly configSchema: JsonSchema }): boolean {
  return Object.hasOwn(configSchema.properties ?? {}, 'orphanGraceMs');
}
