/**
 * Sequences that this broker answers differently, each with the reason. All others must pass. The test also fails if
 * one of these passes, so that the list can only get shorter.
 */
export const KNOWN_DIFFERENCES: Readonly<Record<string, string>> = {
  'v3.1.1 PUBLISH 34 QoS 2 Dup flow*3': 'a client may repeat a PUBLISH as often as it likes',
  'v5.0 PUBLISH 34 QoS 2 Dup flow*3': 'a client may repeat a PUBLISH as often as it likes',
};
