/** Each mutant breaks one guarantee of the Raft log, and at least one seed must detect it. */
export const LOG_MUTANTS = [
  {
    name: 'others are told of entries and votes that are not on the disk yet',
    changes: [
      { file: 'raft/log/raft-log.ts', from: "this.#disk.open(path, 'wx+ds')", to: "this.#disk.open(path, 'wx+')" },
      { file: 'raft/log/raft-log.ts', from: "? 'r+ds' : 'r'", to: "? 'r+' : 'r'" },
    ],
  },
  {
    name: 'a member forgets its term and vote',
    changes: [
      {
        file: 'raft/log/record.ts',
        from: 'hardState: { term: number(1), vote: number(2), commit: number(3) }',
        to: 'hardState: { term: 0, vote: 0, commit: number(3) }',
      },
    ],
  },
  {
    name: 'entries that a later leader has replaced come back',
    changes: [{ file: 'raft/log/entries.ts', from: 'while (this.last > place.index) {', to: 'while (false) {' }],
  },
  {
    name: 'a member drops entries that it has not made its state of yet',
    changes: [
      { file: 'raft/log/raft-log.ts', from: 'if ((runs[count - 1]?.last ?? 0) > index) return;', to: '' },
      { file: 'raft/log/raft-log.ts', from: 'if (bytes < this.#limits.keepBytes) return;', to: '' },
    ],
  },
];

/** The same for Meta's guarantees to its clients. */
export const META_MUTANTS = [
  {
    name: 'a read does not ask who leads',
    changes: [{ file: 'raft/member.ts', from: 'await this.#reads.wait();', to: '' }],
  },
  {
    name: 'who watches is not told that a copy of the rows has skipped changes',
    changes: [{ file: 'raft/member.ts', from: 'this.#options.skipped(this.#replica.revision);', to: '' }],
  },
  {
    name: 'a restored copy votes at once',
    changes: [{ file: 'raft/backup-check.ts', from: 'options.marker?.isCopy === true', to: 'false' }],
  },
  {
    name: 'a restored copy counts itself towards the majority that it compares with',
    changes: [
      {
        file: 'raft/quarantine.ts',
        from: 'ends.length === witnesses.length',
        to: '2 * ends.length > witnesses.length',
      },
    ],
  },
  {
    name: 'a restored copy stays in the term of a leader that remembers its longer log',
    changes: [
      { file: 'raft/backup-check.ts', from: 'this.#member.step(enterTerm(comparison.term));', to: '' },
      { file: 'raft/backup-check.ts', from: 'leader !== undefined && successor !== undefined', to: 'false' },
    ],
  },
  {
    name: 'members look for each other only at their stored addresses',
    changes: [{ file: 'raft/address-book.ts', from: 'this.#moved.set(id, address);', to: '' }],
  },
  {
    name: 'a node that has founded a second cluster ignores the first',
    changes: [{ file: 'raft/member.ts', from: ' || this.#rejectsUnknownSender(from)', to: '' }],
  },
  {
    name: 'a leader keeps leading whatever its disk does',
    changes: [{ file: 'raft/member.ts', from: 'this.#duties.watchDisk();', to: '' }],
  },
];
