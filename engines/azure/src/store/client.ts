import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { AnonymousCredential, ContainerClient, StorageSharedKeyCredential } from '@azure/storage-blob';
import type { Account, Credential } from '../account.ts';

export interface Client {
  readonly container: ContainerClient;
  /** The container's URL without a signature. */
  readonly where: string;
  close(): void;
}

/** Azure's load balancers silently drop connections that have been idle for four minutes. */
const IDLE_TIMEOUT_MS = 60_000;

/** Creates a client that makes one attempt per call, on its own connections. */
export async function openClient({ endpoint, credential }: Account, name: string): Promise<Client> {
  const where = `${endpoint}/${name}`;
  const Agent = endpoint.startsWith('https:') ? HttpsAgent : HttpAgent;
  const agent = new Agent({ keepAlive: true, timeout: IDLE_TIMEOUT_MS });
  // the SDK passes `agent` and `redirectOptions` to its pipeline, although its type does not declare them
  const options = { agent, retryOptions: { maxTries: 1 }, redirectOptions: { maxRetries: 0 } };
  const url = credential.kind === 'sas' ? `${where}?${credential.token}` : where;
  const container = new ContainerClient(url, await sdkCredentialOf(credential), options);
  return { container, where, close: () => agent.destroy() };
}

async function sdkCredentialOf(credential: Credential) {
  if (credential.kind === 'key') return new StorageSharedKeyCredential(credential.account, credential.key);
  if (credential.kind === 'sas') return new AnonymousCredential();
  const { ManagedIdentityCredential } = await import('@azure/identity');
  const { clientId } = credential;
  return new ManagedIdentityCredential({
    retryOptions: { maxRetries: 0 },
    ...(clientId === undefined ? {} : { clientId }),
  });
}
