import type { Explanations } from '../../errors-explained.ts';

export const ERRORS: Explanations = {
  QUEUE_INVALID: {
    means: 'The queue name is empty, longer than 249 bytes or contains U+0000, or a setting is out of range.',
    todo: 'Correct what the message names.',
  },
  QUEUE_UNKNOWN: {
    means: 'The queue does not exist.',
    todo: 'Check the name; `robust-server queue ls` lists the queues.',
  },
  QUEUE_ACTIVE: {
    means: 'The queue has active members, which would continue from their current offsets.',
    todo: 'Stop its consumers, then try again. A consumer that died without leaving is removed after 45 s.',
  },
  QUEUES_TOO_MANY: {
    means: 'The shard of `__queues` that would store this queue already holds 10,000 queues.',
    todo: 'Delete unused queues.',
  },
  RETRY_LOSES_NAME: {
    means:
      'The dead letter is an MQTT message, and the mappings have changed since it was stored. In its topic, a retry would have another MQTT name or none. The letter is kept.',
    todo: 'Read it with `dead show`, publish it again, and use `dead drop`. Or restart with the earlier mappings and retry it.',
  },
  RETRY_REACHES_ALL: {
    means:
      'The reader that failed on the dead letter cannot be given a message alone, or no longer exists. A retry would append the message to its topic, where every reader gets it again.',
    todo: 'If the other readers can take a duplicate, repeat `dead retry` with `--yes`. Otherwise use `dead show` and `dead drop`.',
  },
  DEAD_LETTER_UNKNOWN: {
    means: 'There is no dead letter with that id, or it was retried or dropped.',
    todo: '`robust-server dead ls TOPIC` lists the pending dead letters.',
  },
};
