import type { Explanations } from '../../errors-explained.ts';

export const ERRORS: Explanations = {
  MIRROR_NOT_READY: {
    means:
      'A mirror cannot be promoted, resumed or compared: its source is still in use or unreachable, or the two sides differ.',
    todo: 'Remove the cause that the message names, and repeat the command. If the source is lost, use `mirror promote --force`.',
  },
  MIRROR_STOPPED: {
    means:
      'A mirrored topic no longer follows its source, because it would not be an exact copy. It can still be read.',
    todo: '`robust-server mirror status` gives the cause. Then resume the mirror, promote it by force, or delete the topic to copy it again.',
  },
  MIRROR_FAILING: {
    means: 'Records, topics, group positions or schemas of a source are not being copied. The node keeps trying.',
    todo: 'Run `robust-server mirror status`. If the migration is over, remove the source from `sources`.',
  },
};
