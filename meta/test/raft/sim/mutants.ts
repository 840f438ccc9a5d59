/** Each mutant breaks one guarantee of the Raft log, and at least one seed must detect it. */
export const LOG_MUTANTS = [
  {
    name: 'entries and votes are sent to other members before they are on disk',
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
    name: 'entries that a later leader overwrote reappear',
    changes: [{ file: 'raft/log/entries.ts', from: 'while (this.last > place.index) {', to: 'while (false) {' }],
  },
  {
    name: 'a member drops entries that its saved state does not include yet',
    changes: [
      { file: 'raft/log/raft-log.ts', from: 'if ((runs[count - 1]?.last ?? 0) > index) return;', to: '' },
      { file: 'raft/log/raft-log.ts', from: 'if (bytes < this.#limits.keepBytes) return;', to: '' },
    ],
  },
];

/** Each mutant breaks one of Meta's guarantees to its clients, and at least one seed must detect it. */
export const META_MUTANTS = [
  {
    name: 'a read does not confirm its read index with the leader',
    changes: [{ file: 'raft/member.ts', from: 'await this.#reads.wait();', to: '' }],
  },
  {
    name: 'watchers are not notified that a snapshot skipped changes',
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
    name: 'a node that has created a second cluster ignores the first',
    changes: [{ file: 'raft/member.ts', from: ' || this.#rejectsUnknownSender(from)', to: '' }],
  },
  {
    name: 'a spare member is promoted before the dead voter is demoted',
    changes: [{ file: 'raft/member-rows.ts', from: "['learner', dead]", to: "['add', first]" }],
  },
  {
    name: 'a leader with a slow or stalled disk does not hand over leadership',
    changes: [{ file: 'raft/member.ts', from: 'this.#duties.watchDisk();', to: '' }],
  },
  {
    name: "a peer's disk id is not checked",
    changes: [{ file: 'raft/peer-check.ts', from: 'claims.disk !== disk', to: 'false' }],
  },
  {
    name: "a peer's cluster id is not checked",
    changes: [{ file: 'raft/peer-check.ts', from: 'claims.cluster !== cluster', to: 'false' }],
  },
  {
    name: 'a member is not told what its peers remember of it',
    changes: [{ file: 'raft/peer-check.ts', from: 'member()?.checkProgress(node, { term, commit })', to: 'void 0' }],
  },
  {
    name: 'a heartbeat beyond the end of the log starts no quarantine',
    changes: [{ file: 'raft/member.ts', from: 'decoded.type === MESSAGE_TYPES.heartbeat', to: 'false' }],
  },
  {
    name: 'a clone of a running member is accepted',
    changes: [{ file: 'raft/peer-check.ts', from: 'session !== running', to: 'false' }],
  },
  {
    name: 'a clone of a running learner is accepted',
    changes: [{ file: 'raft/configuration.ts', from: '[...this.others, ...learners]', to: 'this.others' }],
  },
];
