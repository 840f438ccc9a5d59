/**
 * Records in Meta whether an instance belongs to a built-in or to a plug-in, because both may have the same name.
 * Earlier releases ignore these rows.
 */
import { type Meta, type Random, rowCodec, StorageError } from '@robustmq/core';
import type { ConfiguredBroker, ConfiguredEngine } from '@robustmq/core/config';
import { builtInUse, isReservedName, type PluginKind } from '@robustmq/core/internal';
import { type Instance, inferOwner, mayShareFormat, type Owner, storesData } from './unrecorded-owners.ts';

export type Configured = ConfiguredEngine | ConfiguredBroker;

const codec = rowCodec<Owner>('w', 1, ({ isBuiltIn, isCertain }) => {
  if (typeof isBuiltIn !== 'boolean' || typeof isCertain !== 'boolean') throw new Error('a field is missing');
  return { isBuiltIn, isCertain };
});

export function isBuiltIn({ source }: Pick<Configured, 'source'>): boolean {
  return source === 'first-party';
}

/** Undefined for a new instance. */
export async function ownerOf(meta: Meta, instance: Instance): Promise<Owner | undefined> {
  const entry = await meta.get(keyOf(instance));
  return entry === undefined ? await inferOwner(meta, instance) : codec.decode(entry.value, entry.key);
}

/**
 * Call it before the instance opens. An instance that has stored nothing may change its owner.
 * @throws INSTANCE_CHANGED if its data belongs to the other engine or broker of that name
 */
export async function claimInstance(
  { meta, random }: { readonly meta: Meta; readonly random: Random },
  kind: PluginKind,
  configured: Configured,
  wasPublic = false,
): Promise<void> {
  const instance = { kind, name: configured.name, type: configured.definition.name, wasPublic };
  if (isReservedName(kind, instance.type)) return;
  const key = keyOf(instance);
  const wanted = isBuiltIn(configured);
  for (;;) {
    const entry = await meta.get(key);
    const known = entry === undefined ? await inferOwner(meta, instance) : codec.decode(entry.value, key);
    if (entry !== undefined && known?.isBuiltIn === wanted) return;
    if (known !== undefined && (await storesData(meta, instance))) {
      const isChosen = entry === undefined || configured.use !== instance.type;
      const isAccepted = known.isCertain
        ? known.isBuiltIn === wanted
        : mayShareFormat(configured.definition) && (known.isBuiltIn === wanted || isChosen);
      if (!isAccepted) throw ownerChangedError(instance, configured);
    }
    const value = codec.encode({ isBuiltIn: wanted, isCertain: known?.isCertain ?? true });
    const guards = [{ key, revision: entry?.revision ?? 0 }];
    if ((await meta.commit({ id: random.uuid(), guards, puts: [{ key, value }] })).ok) return;
  }
}

/** Records the owner of an instance whose rows a restore has just written. */
export async function recordRestoredEngine(meta: Meta, random: Random, engine: ConfiguredEngine): Promise<void> {
  const type = engine.definition.name;
  if (isReservedName('engine', type)) return;
  const value = codec.encode({ isBuiltIn: isBuiltIn(engine), isCertain: true });
  await meta.commit({ id: random.uuid(), puts: [{ key: keyOf({ kind: 'engine', name: engine.name, type }), value }] });
}

/** A snapshot includes the rows of brokers, but not those of engines. The same goes for their owners. */
function keyOf({ kind, name, type }: Instance): string {
  return `${kind === 'engine' ? 'cluster/engine-owners' : 'broker-owners'}/${name}/${type}`;
}

function ownerChangedError({ kind, name, type }: Instance, configured: Configured): StorageError {
  const [owner, other] = isBuiltIn(configured) ? ['a plug-in', 'the built-in'] : ['the built-in', 'a plug-in'];
  const remedy = isBuiltIn(configured)
    ? `Install the plug-in, and set use to ${configured.clash?.plugIn ?? 'its package or path'}`
    : `Set use to "${builtInUse(kind, type)}"`;
  return new StorageError('INSTANCE_CHANGED', `Its data belongs to ${owner} ${type}, but the config selects ${other}`, {
    where: `${kind} instance ${name}`,
    hint: `${remedy}. To use both, configure a second instance with another name`,
  });
}
