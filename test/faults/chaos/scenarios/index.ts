import type { Scenarios } from '../scenario.ts';
import { BAD_DISKS } from './bad-disk.ts';
import { DAMAGES } from './damage.ts';
import { DATA_PORT_CUTS } from './data-port.ts';
import { DISPOSABLE_BROKERS } from './disposable.ts';
import { FULL_DISKS } from './full-disk.ts';
import { INSTABILITIES } from './instability.ts';
import { ISOLATIONS } from './isolation.ts';
import { KILLS } from './kill.ts';
import { MEMBERSHIP_CHANGES } from './membership.ts';
import { PARTITIONS } from './partition.ts';
import { PAUSES } from './pause.ts';
import { POWER_CUTS } from './power-cut.ts';
import { REPLACEMENTS } from './replacement.ts';
import { RESTARTS } from './restart.ts';
import { RESTORES } from './restore.ts';
import { STOPS } from './stops.ts';
import { WIPES } from './wipe.ts';
import { WRONG_MTUS } from './wrong-mtu.ts';

/** Scenarios named `nats-N` are modelled on Jepsen's findings for NATS 2.12.1, reported as nats-io/nats-server#N. */
export const SCENARIOS: Scenarios = {
  ...KILLS,
  ...PAUSES,
  ...PARTITIONS,
  ...ISOLATIONS,
  ...DATA_PORT_CUTS,
  ...WRONG_MTUS,
  ...FULL_DISKS,
  ...BAD_DISKS,
  ...STOPS,
  ...INSTABILITIES,
  ...POWER_CUTS,
  ...DAMAGES,
  ...WIPES,
  ...RESTORES,
  ...RESTARTS,
  ...MEMBERSHIP_CHANGES,
  ...REPLACEMENTS,
  ...DISPOSABLE_BROKERS,
};
