import { decodeDocument } from '../../src/archive/manifest.ts';
import { durableMemoryEngine } from '../storage/durable-memory-engine.ts';

/**
 * Adds manifests to in-memory engines, and checks that a restore from the newest manifests would find every record that
 * any manifest has listed. Supports topics without retention.
 */
export class TierStores {
  readonly violations = [];
  /** Instances whose manifests cannot be written. */
  readonly failing = new Set();
  /** The newest manifest of each instance. */
  readonly #manifests = new Map();
  /** The end of each shard's listed offsets. */
  readonly #ends = new Map();

  definition(name, inner = durableMemoryEngine()) {
    const shelf = {
      place: async (id) => ({ id }),
      putManifest: async (number, bytes) => this.#put(name, decodeDocument(bytes, number)),
      deleteManifest: async () => {},
    };
    const open = async (context) => {
      const engine = await inner.open(context);
      const remove = engine.delete.bind(engine);
      engine.delete = (id) => {
        if (this.listed(name).some((segment) => segment.id === id))
          this.violations.push(`${id} was deleted while the manifest of ${name} listed it`);
        return remove(id);
      };
      return Object.assign(engine, { shelf });
    };
    return { ...inner, open };
  }

  listed(name) {
    return (this.#manifests.get(name)?.topics ?? []).flatMap(({ shards }) =>
      shards.flatMap(({ shard, segments }) => segments.map((segment) => ({ ...segment, shard }))),
    );
  }

  #put(name, manifest) {
    if (this.failing.has(name)) throw new Error('the store is down');
    if (manifest.number > (this.#manifests.get(name)?.number ?? 0)) this.#manifests.set(name, manifest);
    const all = [...this.#manifests.keys()].flatMap((instance) => this.listed(instance));
    const ends = new Map();
    for (const { shard, base, end } of all.sort((a, b) => a.base - b.base)) {
      const before = ends.get(shard) ?? 0;
      if (base <= before) ends.set(shard, Math.max(before, end));
    }
    for (const [shard, end] of this.#ends)
      if ((ends.get(shard) ?? 0) < end) this.violations.push(`shard ${shard} is no longer listed up to ${end}`);
    for (const [shard, end] of ends) this.#ends.set(shard, end);
  }
}
