import { printable } from '../../../cli/table.ts';
import type { TopicView } from '../../topics/cli/topic-view.ts';
import type { TopicMirrorJson } from '../mirror-json.ts';

export const mirrorView: TopicView = {
  settingFlags: {},
  deleteFlags: {},
  deleteNotes: ["A mirrored topic is copied again for as long as its source's topics pattern matches it."],
  deleteQuery: () => [],
  changed: () => [],
  described({ mirror }: TopicMirrorJson) {
    if (mirror === undefined) return [];
    const { source, state, stop, hasOwnRetention } = mirror;
    if (state === 'promoted') return [`Promoted from a mirror of the source ${source}.\n`];
    const retention = hasOwnRetention
      ? ''
      : 'It has no retention of its own, and deletes what the source has deleted.\n';
    return [
      `Read-only mirror of the source ${source}, ${state}${stop ? `: ${printable(stop.message)}` : '.'}\n${retention}`,
    ];
  },
  deleted: () => [],
};
