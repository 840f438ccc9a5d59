import type { EngineContext } from '@robustmq/core';
import type { Hints, ObjectBackend } from '@robustmq/engine-objects';
import { checkSettings } from './check-settings.ts';
import type { AzureSettings } from './settings.ts';
import { AzureStore } from './store/azure-store.ts';

export interface BackendContext extends Pick<EngineContext<AzureSettings>, 'config' | 'clock' | 'random'> {
  /** Absent for an archive reader, a blob store or a probe, whose credentials are not reloaded. */
  readonly currentConfig?: EngineContext['currentConfig'];
}

/** Loads the SDK and creates the store, without sending a request. @throws STORE_MISCONFIGURED */
export async function backendOf(ctx: BackendContext): Promise<ObjectBackend> {
  const { config, currentConfig = () => config, clock, random } = ctx;
  checkSettings(config);
  // these are the same settings with newer credentials, checked against the same schema
  const current = currentConfig as () => AzureSettings;
  const { openClient } = await import('./store/client.ts');
  const store = new AzureStore(await openClient(current, clock), config, clock, random);
  return {
    store,
    // Azure's conditional creates are atomic, but those of an emulator or a gateway may not be
    creates: 'probed',
    place: { noun: 'container', settings: 'account, container and prefix' },
    hints: {
      ...HINTS,
      'no-bucket': `Create the container (az storage container create --name ${config.container})${config.createContainer ? '' : ', set createContainer: true to have it created,'} or correct the container setting; a running instance resumes once the container exists`,
    },
    // the credentials may not allow this request, and the warning is optional
    warning: async () => ((await store.isHierarchical().catch(() => false)) ? HIERARCHICAL_WARNING : undefined),
    ...(config.accessTier !== undefined && { classSetting: `accessTier ${config.accessTier}` }),
    ...(config.createContainer ? { createPlace: () => store.createContainer() } : {}),
  };
}

const HIERARCHICAL_WARNING =
  'The storage account has a hierarchical namespace, so deleted blobs leave empty directories behind, which slow down the archive commands: prefer an account without one';

const HINTS: Hints = {
  'not-found': 'The blob was deleted externally: undelete it, or restore it from a version or a copy',
  exists: 'Another writer uses the same names: give each cluster its own container or prefix',
  unreachable: 'Check the account and endpoint settings, and the network',
  server: "Check the storage account's health. If it never worked, check that the endpoint is that of a Blob service",
  denied:
    "Give the identity the role Storage Blob Data Contributor, or the SAS the permissions read, write, delete and list, and check the account key and the account's firewall",
  credentials:
    'Set an accountKey, sasToken or connectionString that the account accepts, or assign the managed identity to this machine',
  expired: 'The SAS has expired or is not valid yet: set a new one',
  refused:
    "Look up Azure's error code. Blob snapshots, leases and immutability policies block deletes, and a Premium account rejects accessTier",
  frozen:
    'The blob is in the Archive tier: rehydrate it (az storage blob set-tier), and exclude this prefix from the lifecycle rule that moved it',
};
