/**
 * Infers the owner of an instance from a release that recorded none. A built-in that is added later always has a
 * record, so it needs no entry here.
 */
import type { Meta } from '@robustmq/core';
import type { ConfiguredBroker, ConfiguredEngine } from '@robustmq/core/internal/config';
import { isReservedName } from '@robustmq/core/internal/engine';
import {
  type Instance,
  type Owner,
  type OwnerContext,
  readOwner,
  storesData,
  writeOwner,
} from '../plugins/owner-rows.ts';

const BUILT_IN: Owner = { isBuiltIn: true, isCertain: true };
const PLUG_IN: Owner = { isBuiltIn: false, isCertain: true };

/**
 * Call it before the first engine opens. Only the first start sees that the data directory was public, so a refusal of
 * one instance must not keep the owners of the others from being recorded.
 * @param wasPublic as in `DataDirectory`
 */
export async function recordEngineOwners(
  context: OwnerContext,
  engines: readonly ConfiguredEngine[],
  wasPublic: boolean,
): Promise<void> {
  for (const { name, definition } of engines)
    if (!isReservedName('engine', definition.name))
      await recordInferredOwner(context, { kind: 'engine', name, type: definition.name }, wasPublic);
}

/** Does nothing if the instance has an owner, or has stored nothing. */
export async function recordInferredOwner(context: OwnerContext, instance: Instance, wasPublic = false): Promise<void> {
  const { owner, revision } = await readOwner(context.meta, instance);
  if (owner !== undefined || !(await storesData(context.meta, instance))) return;
  await writeOwner(context, instance, await inferOwner(context.meta, instance, wasPublic), revision);
}

/**
 * Data of an uncertain owner was written by an engine on `@robustmq/engine-objects`, which always has the setting
 * `orphanGraceMs`. Only such an engine may open it, and only a package or path in `use` overrules the inferred owner.
 */
export function mayOpenUncertain(
  owner: Owner,
  { use, source, definition }: ConfiguredEngine | ConfiguredBroker,
): boolean {
  if (!Object.hasOwn(definition.configSchema.properties ?? {}, 'orphanGraceMs')) return false;
  return owner.isBuiltIn === (source === 'first-party') || use !== definition.name;
}

async function inferOwner(meta: Meta, { kind, name, type }: Instance, wasPublic: boolean): Promise<Owner> {
  const has = async (key: string): Promise<boolean> => (await meta.get(key)) !== undefined;
  if (kind === 'broker' && type === 'rocketmq' && (await has('topic/__robust.rocketmq'))) return BUILT_IN;
  // the only release in which a plug-in could have this name gave brokers no Meta
  if (kind === 'broker') return type === 'amqp' ? BUILT_IN : PLUG_IN;
  if (type === 'journal' && (await has(`engines/${name}/ensemble`))) return BUILT_IN;
  // the release that added the built-in also began to make the data directory private
  if (type === 'azure' && (await has(`engines/${name}/medium`))) return { isBuiltIn: !wasPublic, isCertain: false };
  return PLUG_IN;
}
