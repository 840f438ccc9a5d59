import { type Meta, type Random, StorageError } from '@robustmq/core';

/** The cluster's id, created by the first caller. */
export function clusterIdOf(meta: Meta, random: Random): Promise<string> {
  return getOrCreate(meta, random, 'cluster/id');
}

/** The secret that nodes authenticate each other with. Anyone who can read the metadata is trusted as a node. */
export function clusterSecretOf(meta: Meta, random: Random): Promise<string> {
  return getOrCreate(meta, random, 'cluster/secret');
}

async function getOrCreate(meta: Meta, random: Random, key: string): Promise<string> {
  for (let attempt = 0; attempt < 3; attempt++) {
    const known = await meta.get(key);
    if (known !== undefined) return Buffer.from(known.value).toString();
    const value = Buffer.from(random.uuid());
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key, revision: 0 }],
      puts: [{ key, value }],
    });
    if (result.ok) return value.toString();
  }
  throw new StorageError('META_UNAVAILABLE', 'the metadata row could be neither read nor created', { where: key });
}
