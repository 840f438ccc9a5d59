/** The rows in Meta that say whether an instance belongs to a built-in or to a plug-in of the same name. */
import type { Meta, Random } from '@robustmq/core';
import { type PluginKind, recordedEngine } from '@robustmq/core/internal/engine';
import { rowCodec } from '@robustmq/core/internal/meta';

export interface Instance {
  readonly kind: PluginKind;
  readonly name: string;
  /** The name of its engine or broker. */
  readonly type: string;
}

export interface Owner {
  readonly isBuiltIn: boolean;
  /** False if the owner was inferred from rows that either could have written. */
  readonly isCertain: boolean;
}

export interface OwnerContext {
  readonly meta: Meta;
  readonly random: Random;
}

const codec = rowCodec<Owner>('w', 1, ({ isBuiltIn, isCertain }) => {
  if (typeof isBuiltIn !== 'boolean' || typeof isCertain !== 'boolean') throw new Error('a field is missing');
  return { isBuiltIn, isCertain };
});

export async function readOwner(meta: Meta, instance: Instance): Promise<{ owner?: Owner; revision: number }> {
  const entry = await meta.get(keyOf(instance));
  if (entry === undefined) return { revision: 0 };
  return { owner: codec.decode(entry.value, entry.key), revision: entry.revision };
}

/** @returns false if `revision` is given and the row has changed since */
export async function writeOwner(
  { meta, random }: OwnerContext,
  instance: Instance,
  owner: Owner,
  revision?: number,
): Promise<boolean> {
  const key = keyOf(instance);
  const guards = revision === undefined ? [] : [{ key, revision }];
  const { ok } = await meta.commit({ id: random.uuid(), guards, puts: [{ key, value: codec.encode(owner) }] });
  return ok;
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

/** A snapshot includes the rows of brokers, but not those of engines. The same goes for their owners. */
function keyOf({ kind, name, type }: Instance): string {
  return `${kind === 'engine' ? 'cluster/engine-owners' : 'broker-owners'}/${name}/${type}`;
}
