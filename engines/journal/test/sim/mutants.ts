/** Each mutant breaks one rule of the journal, and some seed must detect it. */
export const MUTANTS = [
  {
    name: 'a takeover reads the replicas and does not fence them',
    changes: [
      {
        file: 'replica/replica.ts',
        from: 'const { end, bytes, mayBeShort } = await this.#options.store.copies.fence(target.copy, { epoch: term });',
        to: 'const end = (await this.#options.store.copies.reader(target.copy)).offsets().end; const bytes = Number.POSITIVE_INFINITY; const mayBeShort = false; void term;',
      },
    ],
  },
  {
    name: 'an unresponsive replica is treated as empty',
    changes: [
      {
        file: 'takeover.ts',
        from: 'const counted = quorum - (replicas.length - trusted.length);',
        to: 'const counted = Math.max(1, quorum - (replicas.length - trusted.length));',
      },
    ],
  },
  { name: 'a replica forgets its fences when it restarts', changes: [], world: { forgetsFences: true } },
  {
    name: 'a disk restored from a backup is trusted to determine the end of a segment',
    changes: [{ file: 'takeover.ts', from: 'isRestored === true ? isCompared', to: 'isRestored === true ? true' }],
  },
  { name: 'only the newest segment is fenced', changes: [], world: { fencesNewestOnly: true } },
  {
    name: 'a wiped disk reports a lost segment as empty',
    changes: [
      {
        file: 'replica/replica.ts',
        from: 'if (target.storage === this.storage) return;',
        to: 'if (target !== undefined) return;',
      },
      {
        file: 'replica/replica.ts',
        from: 'const { end, bytes, mayBeShort } = await this.#options.store.copies.fence(target.copy, { epoch: term });',
        to: `const never = { base: 0, epoch: 1, config: {}, state: new Uint8Array(0) };
    if (target.storage !== this.storage) await this.#options.store.create(target.copy, never).catch(() => {});
    const { end, bytes, mayBeShort } = await this.#options.store.copies.fence(target.copy, { epoch: term });`,
      },
    ],
  },
  {
    name: 'a takeover counts responses from nodes that are not replicas of the segment',
    changes: [
      {
        file: 'takeover.ts',
        from: 'const fenceCalls = replicas.map(',
        to: 'const fenceCalls = (await members.all()).map(',
      },
    ],
  },
  {
    name: 'an unresponsive replica is removed before the others have confirmed the committed data',
    changes: [
      {
        file: 'writer/ensemble.ts',
        from: 'if (reachedBy(ends, this.#followersNeeded) < committed) {',
        to: 'if (ends.length < 0 && committed < 0) {',
      },
    ],
  },
  {
    name: 'a replica that is being removed still counts toward the quorum while the row is updated',
    changes: [{ file: 'writer/ensemble.ts', from: 'follower === this.#leaving ? [] : ', to: '' }],
  },
  {
    name: 'every fenced replica counts as a complete copy, even if it lacks the end of the segment',
    changes: [
      {
        file: 'takeover.ts',
        from: "state: 'SEALED', end, replicas: holders };",
        to: "state: 'SEALED', end, replicas: [...new Set([...holders, ...responded.map(({ disk }) => disk)])] };",
      },
    ],
  },
  {
    name: 'a takeover seals the segment after only one disk has responded',
    changes: [
      {
        file: 'takeover.ts',
        from: 'if (complete.succeeded.length >= quorum)',
        to: 'if (complete.succeeded.length >= 1)',
      },
    ],
  },
  {
    name: 'an owner that holds no replica counts toward the quorum',
    changes: [{ file: 'writer/ensemble.ts', from: 'row.quorum - this.#localDisks.length', to: 'row.quorum - 1' }],
  },
  {
    name: 'the rebalancer moves a replica into a zone that already has one',
    changes: [{ file: 'placement.ts', from: 'return crowding(after) <= crowding(before);', to: 'return true;' }],
  },
  {
    name: 'the rebalancer updates the row before it has the copy',
    changes: [
      {
        file: 'upkeep/healer.ts',
        from: 'if (!(await this.#obtain(known, await replica.has(row.copy)))) return false;',
        to: '',
      },
      { file: 'upkeep/healer.ts', from: 'if (!(await this.#isIntact(row))) return false;', to: '' },
    ],
  },
  {
    name: 'the rebalancer moves a replica to a machine that already has one',
    changes: [
      { file: 'placement.ts', from: 'countMachines(after) === before.length', to: 'after.length === before.length' },
    ],
  },
  {
    name: 'placement ignores machines',
    changes: [{ file: 'placement.ts', from: 'machine !== undefined && holder.machine === machine', to: 'false' }],
  },
  {
    name: 'placement ignores zones',
    changes: [{ file: 'placement.ts', from: 'inZone(a) - inZone(b) ||', to: '' }],
  },
];
