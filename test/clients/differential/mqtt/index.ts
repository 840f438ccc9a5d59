/** Scenarios of MQTT 3.1.1 and 5, compared with mosquitto. */
import { startMosquitto } from '../../../support/servers/mosquitto.ts';
import type { Protocol } from '../protocol.ts';
import { generate } from './generator.ts';
import { REDELIVERED } from './observations.ts';
import { play } from './player.ts';
import type { Step } from './steps.ts';

export const protocol: Protocol<Step> = {
  name: 'mqtt',
  sets: [],
  batchSize: 100,
  // Observations merges mosquitto's copies for overlapping filters into the one message that we send
  startOriginal: () =>
    startMosquitto(['set_tcp_nodelay true', 'max_inflight_messages 1000', 'allow_duplicate_messages true']),
  generate,
  play,
  withoutRedelivery: (transcript) =>
    Object.fromEntries(Object.entries(transcript).filter(([key]) => !key.endsWith(REDELIVERED))),
};
