/** The fixed names and the address format that remoting clients see. */

/** Clients see the whole cluster as one broker, at the address of the node they query. */
export const BROKER_NAME = 'robustmq';
export const CLUSTER_NAME = 'DefaultCluster';
/** The topic that clients address replies to. Nothing is stored in it. */
export const REPLY_TOPIC: string = `${CLUSTER_NAME}_REPLY_TOPIC`;
export const RETRY_PREFIX = '%RETRY%';

export function addressOf({ host, port }: { readonly host: string; readonly port: number }): string {
  return `${host}:${port}`;
}
