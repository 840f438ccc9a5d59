/**
 * Mutants are bugs injected into the source on purpose. Each breaks one ownership rule, and the simulation must detect
 * it with at least one seed.
 */
export const MUTANTS = [
  {
    name: 'an append resent to the owner loses its sequence number',
    changes: [
      {
        file: 'cluster/forwarded-appends.ts',
        from: "if (hasGap && entry.sequencedBy === 'us') entry.producer = undefined;",
        to: "if (entry.sequencedBy === 'us') entry.producer = undefined;",
      },
    ],
  },
  {
    name: 'commits are not guarded by the row that names the owner',
    changes: [
      {
        file: 'shard/chain-store.ts',
        from: '...(this.#cluster === undefined ? [] : [{ key: this.#ownerKey, revision: this.#ownerRevision }]),',
        to: '',
      },
    ],
  },
  {
    name: 'a node opens a shard that another node owns',
    changes: [
      {
        file: 'shard/chain-store.ts',
        from: 'owner === undefined || owner.node !== this.#cluster?.node)',
        to: 'owner === undefined)',
      },
      {
        file: 'membership/cluster.ts',
        from: 'return this.ownerOf(topicId, shard)?.node === this.node;',
        to: 'return true;',
      },
    ],
  },
  {
    name: 'records are appended to a segment that is not yet in Meta',
    changes: [
      {
        file: 'shard/write/next-segment.ts',
        from: "const isShared = environment.cluster !== undefined && instance.capabilities.placement === 'cluster';",
        to: 'const isShared = false;',
      },
    ],
  },
  {
    name: 'a shard is reassigned although its open segment is on the disk of a dead node',
    changes: [{ file: 'cluster/controller.ts', from: 'if (disks.some(mustWaitForDisk) || ', to: 'if (' }],
  },
  {
    name: "a segment on another node's disk is looked up on the local disk",
    changes: [
      {
        file: 'shard/environment.ts',
        from: 'return disk === environment.cluster?.node ? undefined : disk;',
        to: 'return disk === undefined ? undefined : undefined;',
      },
    ],
  },
  {
    name: 'each node deletes by its own clock',
    changes: [
      {
        file: 'cluster/cluster-clock.ts',
        from: 'tallyVotes(this.#votes(), this.#agreed ?? this.#reportedAsAgreed)',
        to: 'undefined',
      },
    ],
  },
];
