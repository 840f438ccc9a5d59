import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { ContainerClient, StorageSharedKeyCredential } from '@azure/storage-blob';
import type { Clock } from '@robustmq/core';
import { accountOf } from '../account.ts';
import type { AzureSettings } from '../settings.ts';
import { openIdentity } from './identity.ts';

export interface Client {
  /** The container's URL without a signature. */
  readonly where: string;
  /** Returns the SDK's client for the latest credentials. */
  container(): ContainerClient;
  close(): void;
}

/** Azure's load balancers silently drop connections that have been idle for four minutes. */
const IDLE_TIMEOUT_MS = 60_000;

/**
 * Creates a client that makes one attempt per call, on its own connections. It follows changes to the key or the SAS,
 * but keeps its address.
 */
export async function openClient(current: () => AzureSettings, clock: Clock): Promise<Client> {
  let settings = current();
  const account = accountOf(settings);
  const where = `${account.endpoint}/${settings.container}`;
  const identity =
    account.credential.kind === 'identity'
      ? await openIdentity(account.credential.clientId, clock, settings.requestTimeoutMs)
      : undefined;
  const Agent = where.startsWith('https:') ? HttpsAgent : HttpAgent;
  const agent = new Agent({ keepAlive: true, timeout: IDLE_TIMEOUT_MS });
  // the SDK passes `agent` and `redirectOptions` to its pipeline, although its type does not declare them
  const options = { agent, retryOptions: { maxTries: 1 }, redirectOptions: { maxRetries: 0 } };
  const create = (): ContainerClient => {
    const { credential } = accountOf(settings);
    if (credential.kind === 'sas') return new ContainerClient(`${where}?${credential.token}`, undefined, options);
    if (credential.kind === 'identity') return new ContainerClient(where, identity, options);
    return new ContainerClient(where, new StorageSharedKeyCredential(credential.account, credential.key), options);
  };
  let container = create();
  return {
    where,
    container() {
      if (current() === settings) return container;
      settings = current();
      container = create();
      return container;
    },
    close: () => agent.destroy(),
  };
}
