import { systemClock, systemRandom } from '@robustmq/core';
import { defaultsOf } from '../../../objects/test/support/settings.ts';
import type { BackendContext } from '../../src/backend.ts';
import { type AzureSettings, SETTINGS_SCHEMA } from '../../src/settings.ts';

/** The schema's defaults with the given overrides. */
export function settingsOf(overrides: Partial<AzureSettings>): AzureSettings {
  const { properties = {} } = SETTINGS_SCHEMA as { readonly properties?: Readonly<Record<string, unknown>> };
  return { ...defaultsOf(properties), container: 'data', ...overrides } as AzureSettings; // the schema guarantees the type
}

export function contextOf(overrides: Partial<AzureSettings>): BackendContext {
  return { config: settingsOf(overrides), clock: systemClock, random: systemRandom };
}
