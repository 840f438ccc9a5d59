import type { Report } from './peer-reports.ts';

/** Both are on a member's disk before it reports them, so a crash never takes its log below them. */
export type Progress = Pick<Report, 'term' | 'commit'>;

/** How far each other member had come when it last reported. It is told so whenever this member connects to it. */
export class PeerProgress {
  /** By id. Replaced on each change. */
  all: Readonly<Record<string, Progress>> = {};

  /** Lower values may replace higher ones, because the member has seen those before it answered. */
  record(id: number, { term, commit, isCopy }: Report): void {
    const known = this.all[id];
    if (isCopy === true || (known?.term === term && known.commit === commit)) return;
    this.all = { ...this.all, [id]: { term, commit } };
  }
}
