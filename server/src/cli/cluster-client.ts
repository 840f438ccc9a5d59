import { CLUSTER, type ClusterJson } from '../admin/cluster-routes.ts';
import { AdminClient } from './admin-client.ts';
import { usage } from './parse.ts';
import type { Call, Verb } from './verb.ts';

export function askCluster(call: Call): Promise<ClusterJson> {
  return new AdminClient(call).json('GET', CLUSTER);
}

/** @throws USAGE */
export function nodeOf(verb: Verb, text = ''): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw usage(verb, `${JSON.stringify(text)} is no id of a node`);
  return Number(text);
}
