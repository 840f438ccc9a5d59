/** The row in Meta that lists the features that a cluster or a single node uses. */
import type { Meta } from '../meta/port.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { StorageError } from '../runtime/errors.ts';
import type { Random } from '../runtime/world.ts';
import { FEATURES, type Feature, NODE_FEATURES, releaseHas, supports } from './features.ts';
import { NODES, type NodeRow, nodeCodec } from './rows.ts';

/** For each feature, the first release that has it. A later release may have recorded names that this one lacks. */
export type UsedFeatures = Readonly<Record<string, string>>;

export const USED_FEATURES_KEY = 'cluster/features';

export const usedFeaturesCodec: RowCodec<UsedFeatures> = rowCodec('F', 1, (json) => {
  if (Object.values(json).some((since) => typeof since !== 'string')) throw new Error('a release is not a string');
  return json as UsedFeatures; // checked above
});

/**
 * Commit a633bc55 does not read the list of features. It does read every row under this prefix before it opens an
 * engine, and stops at a row of version 2 with an error that quotes the key.
 */
const BARRIER = {
  key: 'cluster/engines/this-cluster-uses-features-of-a-later-release',
  value: rowCodec<object>('E', 2, (json) => json).encode({}),
};

export interface FeatureContext {
  readonly meta: Meta;
  readonly random: Random;
}

/**
 * Records the use of a feature. Call it right before the commit that uses the feature. A node without the feature that
 * registers at the same moment is stopped by {@link evictNode}.
 * @throws NOT_SUPPORTED if a node's release lacks the feature; META_UNAVAILABLE
 */
export async function requireFeature(
  context: FeatureContext,
  feature: Feature,
  { validateOnly = false }: { readonly validateOnly?: boolean | undefined } = {},
): Promise<void> {
  if (feature in (await readUsedFeatures(context.meta))) return;
  const { since, what } = FEATURES[feature];
  const older = await findNodeWithout(context.meta, feature);
  if (older !== undefined)
    throw new StorageError('NOT_SUPPORTED', `node ${older} runs an older release, which does not support ${what}`, {
      hint: 'Upgrade or remove that node first',
    });
  if (!validateOnly) await changeUsedFeatures(context, (used) => ({ ...used, [feature]: since }));
}

export async function readUsedFeatures(meta: Meta): Promise<UsedFeatures> {
  const found = await meta.get(USED_FEATURES_KEY);
  return found === undefined ? {} : usedFeaturesCodec.decode(found.value, found.key);
}

/** `change` is called again after a conflict. */
export async function changeUsedFeatures(
  { meta, random }: FeatureContext,
  change: (used: UsedFeatures) => UsedFeatures,
): Promise<void> {
  const key = USED_FEATURES_KEY;
  for (;;) {
    const found = await meta.get(key);
    const used = change(found === undefined ? {} : usedFeaturesCodec.decode(found.value, key));
    const needsBarrier = Object.values(used).some((since) => !releaseHas('a633bc55', since));
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key, revision: found?.revision ?? 0 }],
      puts: [{ key, value: usedFeaturesCodec.encode(used) }, ...(needsBarrier ? [BARRIER] : [])],
      deletes: needsBarrier ? [] : [BARRIER.key],
    });
    if (result.ok) return;
  }
}

/** A node, running or not, whose release lacks the feature. */
export async function findNodeWithout(meta: Meta, feature: string): Promise<number | undefined> {
  for await (const { key, value } of rowsOf(meta, NODES)) {
    const row = nodeCodec.decode(value, key);
    if (row.state !== 'removed' && !supports(row, feature)) return Number(key.slice(NODES.length));
  }
  return undefined;
}

/** The used features that a node lacks. */
export function missingFeatures(used: UsedFeatures, node: Pick<NodeRow, 'features'>): string[] {
  return Object.keys(used).filter((feature) => !supports(node, feature));
}

/** @throws FORMAT_TOO_NEW if this release lacks a feature that is in use */
export async function refuseUnknownFeatures(meta: Meta): Promise<void> {
  const used = await readUsedFeatures(meta);
  const missing = missingFeatures(used, { features: NODE_FEATURES });
  if (missing.length > 0) throw new StorageError('FORMAT_TOO_NEW', ...describeMissing(used, missing));
}

export function describeMissing(
  used: UsedFeatures,
  missing: readonly string[],
): [message: string, details: { readonly hint: string }] {
  const names = missing.map((feature) => `${feature} (since ${used[feature]})`).join(', ');
  return [
    `the release of this node lacks features that are in use: ${names}`,
    { hint: 'Start a release that has them. `robust-server rollback check RELEASE` shows how to stop using them' },
  ];
}

/**
 * Stops a node that has registered although it lacks a used feature. Every release stops serving for good when it finds
 * a session in its row that is not its own, and the controller then moves its shards.
 */
export async function evictNode(
  { meta, random }: FeatureContext,
  node: string,
  { row, revision }: { readonly row: NodeRow; readonly revision: number },
): Promise<void> {
  const key = NODES + node;
  const value = nodeCodec.encode({ ...row, session: '', state: 'down' });
  await meta.commit({ id: random.uuid(), guards: [{ key, revision }], puts: [{ key, value }] });
}
