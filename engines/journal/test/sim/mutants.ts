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
    name: 'a replica that does not answer counts as one that has nothing',
    changes: [
      {
        file: 'takeover.ts',
        from: 'const counted = quorum - (replicas.length - certain.length);',
        to: 'const counted = Math.max(1, quorum - (replicas.length - certain.length));',
      },
    ],
  },
  { name: 'a replica forgets its fences when it starts again', changes: [], world: { forgetsFences: true } },
  {
    name: 'a disk that was restored from a backup vouches for the end of a segment',
    changes: [{ file: 'takeover.ts', from: 'isRestored === true ? isCompared', to: 'isRestored === true ? true' }],
  },
  { name: 'only the newest segment is fenced', changes: [], world: { fencesNewestOnly: true } },
  {
    name: 'a disk that was wiped says that there never was such a segment',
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
    name: 'a takeover counts answers of nodes that the row does not name',
    changes: [
      {
        file: 'takeover.ts',
        from: 'const asked = replicas.map(',
        to: 'const asked = (await members.all()).map(',
      },
    ],
  },
  {
    name: 'a silent replica is left out before the others were asked',
    changes: [
      {
        file: 'writer/ensemble.ts',
        from: 'if (reachedBy(ends, this.#needed) < committed) {',
        to: 'if (ends.length < 0 && committed < 0) {',
      },
    ],
  },
  {
    name: 'a replica that is being left out still counts while the row changes',
    changes: [{ file: 'writer/ensemble.ts', from: 'follower === this.#leaving ? [] : ', to: '' }],
  },
  {
    name: 'whoever was fenced counts as a whole copy, whether it has the end or not',
    changes: [
      {
        file: 'takeover.ts',
        from: "state: 'SEALED', end, replicas: holders };",
        to: "state: 'SEALED', end, replicas: [...new Set([...holders, ...came.map(({ disk }) => disk)])] };",
      },
    ],
  },
  {
    name: 'a takeover seals on the one disk that has answered',
    changes: [
      { file: 'takeover.ts', from: 'if (whole.succeeded.length >= quorum)', to: 'if (whole.succeeded.length >= 1)' },
    ],
  },
  {
    name: 'an owner without a replica counts as one',
    changes: [{ file: 'writer/ensemble.ts', from: 'row.quorum - this.#own.length', to: 'row.quorum - 1' }],
  },
  {
    name: 'zones are not looked at',
    changes: [{ file: 'placement.ts', from: 'inZone(a) - inZone(b) ||', to: '' }],
  },
];
