import { type Core, type Frame, type Members, readFrame } from '@robustmq/raft-core';
import { framesOf } from './member-log.ts';
import type { MemberOptions } from './member-options.ts';

type ConfigurationOptions = Pick<MemberOptions, 'id' | 'log' | 'clock' | 'logger'>;

/**
 * Raft's current voters and learners, and the membership changes in the log that are not yet applied to the database.
 */
export class Configuration {
  members: Members;
  /** The index of the latest committed change. */
  lastChange = 0;
  /** Monotonic time of that change, or of the start. */
  changedAt: number;
  readonly #options: ConfigurationOptions;
  /** Membership changes in the log, by index. The value is the resulting members once the entry is committed. */
  readonly #changes = new Map<number, Members | undefined>();

  constructor(options: ConfigurationOptions, members: Members) {
    this.#options = options;
    this.members = members;
    this.changedAt = options.clock.monotonic();
  }

  get isSoleVoter(): boolean {
    const { voters } = this.members;
    return voters.length === 1 && voters[0] === this.#options.id;
  }

  get others(): number[] {
    return this.members.voters.filter((id) => id !== this.#options.id);
  }

  /** The members whose reports this one needs. Voters also poll the learners, to tell them from their clones. */
  get polled(): number[] {
    const { voters, learners } = this.members;
    return voters.includes(this.#options.id) ? [...this.others, ...learners] : this.others;
  }

  noteChanges(entries: readonly Frame[]): void {
    const [first] = entries;
    if (first === undefined) return;
    const { index: from } = readFrame(first);
    for (const index of this.#changes.keys()) if (index >= from) this.#changes.delete(index);
    for (const { index, isChange } of entries.map(readFrame)) if (isChange) this.#changes.set(index, undefined);
  }

  /** Passes the changes among the committed entries from `first` to `last` to Raft. */
  commit(core: Core, first: number, last: number): void {
    for (const [index, known] of this.#changes) {
      if (index < first || index > last || known !== undefined) continue;
      const [frame] = framesOf(this.#options.log, index, index + 1);
      if (frame === undefined) continue;
      const { members, kind, id } = core.applyChange(readFrame(frame).data);
      this.#options.logger.info({ kind, id, members }, 'the members of the cluster have changed');
      this.#changes.set(index, members);
      this.members = members;
      this.lastChange = index;
      this.changedAt = this.#options.clock.monotonic();
    }
  }

  /** The members after the committed change at `index`. */
  membersAt(index: number): Members | undefined {
    return this.#changes.get(index);
  }

  /** Forgets the changes that the rows now include. */
  applied(index: number): void {
    for (const at of this.#changes.keys()) if (at <= index) this.#changes.delete(at);
  }

  /** Resets the membership after the database was replaced by another member's copy. */
  restart(index: number, members: Members): void {
    this.#changes.clear();
    this.members = members;
    this.lastChange = index;
  }
}
