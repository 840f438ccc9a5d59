import { accountOf, misconfigured } from './account.ts';
import type { AzureSettings } from './settings.ts';

const ACCESS_TIERS: ReadonlySet<string> = new Set(['Hot', 'Cool', 'Cold']);

/** Checks the rules that the schema cannot express. @throws STORE_MISCONFIGURED */
export function checkSettings(settings: AzureSettings): void {
  const { container, accessTier, prefix } = settings;
  if (!/^[a-z0-9]+(-[a-z0-9]+)*$/.test(container))
    throw misconfigured(
      'the container name is invalid',
      'Give only the name: lowercase letters, digits and single hyphens; use prefix for a folder',
    );
  // URLs and hierarchical namespaces normalize such paths, so blobs would be listed under other names
  if (/\\|^\/|[./]\//.test(prefix))
    throw misconfigured(
      `prefix is ${prefix}`,
      'Remove backslashes, empty folder names and dots at the end of a folder name',
    );
  if (accessTier !== undefined && !ACCESS_TIERS.has(accessTier))
    throw misconfigured(
      `accessTier is ${accessTier}${accessTier === 'Archive' ? ', which can only be read after a rehydration that takes hours' : ''}`,
      'Set Hot, Cool or Cold',
    );
  accountOf(settings);
}
