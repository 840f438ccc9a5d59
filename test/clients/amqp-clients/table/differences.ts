interface Difference {
  /** Our node's answer. */
  readonly ours: unknown;
  readonly reason: string;
}

/**
 * Rows where our answer differs from RabbitMQ 3.10's, by name. docs/reference/protocols/differences.md lists them for
 * users.
 */
export const DIFFERENCES: Readonly<Record<string, Difference>> = {
  'an exchange that delays': { ours: 'ok', reason: 'RabbitMQ needs a plug-in for this exchange type' },
  'a body of 17 MiB': {
    ours: 'channel 406 PRECONDITION_FAILED at 60.40',
    reason: 'the limit is 16 MiB by default, as in RabbitMQ 4; 3.10 takes 128 MiB',
  },
};
