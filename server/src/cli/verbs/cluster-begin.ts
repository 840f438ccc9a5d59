import type { Call, Verb } from '../verb.ts';
import { start } from './start.ts';

const { cluster, join, ...FLAGS } = start.flags;
const LATER = 'Later starts may use the same command, or `start`.';

export const clusterInit: Verb = {
  name: 'cluster init',
  summary: 'Start a node that founds a cluster, with all that it has',
  flags: FLAGS,
  notes: [
    'The same as `start --cluster init`.',
    'With an empty data directory it refuses to start while members of an existing cluster call its address or answer at meta.seeds.',
    LATER,
  ],
  run: (call) => startWith(call, 'cluster', ['init']),
};

export const clusterJoin: Verb = {
  name: 'cluster join',
  summary: 'Start a new node that joins the cluster of the member with this meta.host and meta.port',
  operands: 'HOST:PORT',
  minOperands: 1,
  flags: FLAGS,
  notes: [
    'The same as `start --join HOST:PORT`. It needs --token-file and an empty data directory, and waits until that member is up.',
    'On a node that is a member already, the address tells it where to find the others after they have moved.',
    LATER,
  ],
  run: (call) => startWith(call, 'join', call.operands),
};

function startWith(call: Call, flag: string, values: readonly string[]): Promise<number> {
  return start.run({ ...call, operands: [], flags: call.flags.with(flag, values) });
}
