export interface Exception {
  /** Why our node does not pass it. */
  readonly reason: string;
  /** The result with mosquitto, as reported by `npm test -- paho-go --mosquitto`. */
  readonly mosquitto: 'passes' | 'fails';
}

/** The client's functional tests that fail here. A test that passes must be removed from the list. */
export const EXCEPTIONS: Readonly<Record<string, Exception>> = {};
