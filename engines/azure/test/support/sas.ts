import { ContainerClient, ContainerSASPermissions, StorageSharedKeyCredential } from '@azure/storage-blob';
import { ACCOUNT, ACCOUNT_KEY } from '../../../../test/support/servers/azurite.ts';

/** Returns a shared access signature for a container of the test account, valid for an hour. */
export async function sasFor(containerUrl: string, allowed: string): Promise<string> {
  const container = new ContainerClient(containerUrl, new StorageSharedKeyCredential(ACCOUNT, ACCOUNT_KEY));
  const permissions = ContainerSASPermissions.parse(allowed);
  return new URL(await container.generateSasUrl({ permissions, expiresOn: new Date(Date.now() + 3_600_000) })).search;
}
