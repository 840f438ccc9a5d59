/** Keeps the data of a plug-in from the built-in of the same name, and the reverse. */
import { type Meta, type Random, StorageError } from '@robustmq/core';
import type { ConfiguredBroker, ConfiguredEngine } from '@robustmq/core/internal/config';
import { builtInUse, isReservedName, type PluginKind } from '@robustmq/core/internal/engine';
import { mayOpenUncertain, recordInferredOwner } from '../stored/unrecorded-owners.ts';
import { type Instance, type Owner, type OwnerContext, readOwner, storesData, writeOwner } from './owner-rows.ts';

type Configured = ConfiguredEngine | ConfiguredBroker;

export function isBuiltIn({ source }: Pick<Configured, 'source'>): boolean {
  return source === 'first-party';
}

/**
 * Identifies an instance of a plug-in, in errors and as the owner of routes and metrics. Undefined for a built-in.
 * @example 'the broker stomp (package robust-broker-stomp, instance second)'
 */
export function plugInName(kind: PluginKind, configured: Configured): string | undefined {
  const { definition, source, name } = configured;
  return isBuiltIn(configured) ? undefined : `the ${kind} ${definition.name} (${source}, instance ${name})`;
}

/**
 * Call it before the instance opens. An instance that has stored nothing may change its owner.
 * @throws INSTANCE_CHANGED if its data belongs to the other engine or broker of that name
 */
export async function claimInstance(context: OwnerContext, kind: PluginKind, configured: Configured): Promise<void> {
  const instance = { kind, name: configured.name, type: configured.definition.name };
  if (isReservedName(kind, instance.type)) return;
  await recordInferredOwner(context, instance);
  for (;;) {
    const { owner, revision } = await readOwner(context.meta, instance);
    if (owner !== undefined && !mayOpen(owner, configured) && (await storesData(context.meta, instance)))
      throw ownerChangedError(instance, owner, configured);
    const claimed = { isBuiltIn: isBuiltIn(configured), isCertain: owner?.isCertain ?? true };
    if (owner?.isBuiltIn === claimed.isBuiltIn || (await writeOwner(context, instance, claimed, revision))) return;
  }
}

/** Records the owner of an instance whose rows a restore has just written. */
export async function recordRestoredEngine(meta: Meta, random: Random, engine: ConfiguredEngine): Promise<void> {
  const instance: Instance = { kind: 'engine', name: engine.name, type: engine.definition.name };
  if (isReservedName('engine', instance.type)) return;
  await writeOwner({ meta, random }, instance, { isBuiltIn: isBuiltIn(engine), isCertain: true });
}

function mayOpen(owner: Owner, configured: Configured): boolean {
  return owner.isCertain ? owner.isBuiltIn === isBuiltIn(configured) : mayOpenUncertain(owner, configured);
}

function ownerChangedError({ kind, name, type }: Instance, owner: Owner, configured: Configured): StorageError {
  const [stored, selected] = isBuiltIn(configured) ? ['a plug-in', 'the built-in'] : ['the built-in', 'a plug-in'];
  const toPlugIn = `Write \`use: robust-${kind}-${type}\`, or the plug-in's path if that is not the name of its package`;
  const toBuiltIn = `\`use: ${owner.isCertain ? type : `"${builtInUse(kind, type)}"`}\``;
  const remedies = isBuiltIn(configured)
    ? [toPlugIn, ...(owner.isCertain ? [] : [`If you know that the built-in stored it, write ${toBuiltIn}`])]
    : [`Write ${toBuiltIn}`];
  return new StorageError(
    'INSTANCE_CHANGED',
    `Its data belongs to ${stored} ${type}, but the config selects ${selected}`,
    {
      where: `${kind} instance ${name}`,
      hint: [...remedies, 'To use both, configure a second instance with another name'].join('. '),
    },
  );
}
