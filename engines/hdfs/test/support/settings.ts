import { defaultsOf } from '../../../objects/test/support/settings.ts';
import { type HdfsSettings, SETTINGS_SCHEMA } from '../../src/settings.ts';

/** The schema's defaults with the given overrides. */
export function settingsOf(overrides: Partial<HdfsSettings> = {}): HdfsSettings {
  const { properties = {} } = SETTINGS_SCHEMA as { readonly properties?: Readonly<Record<string, unknown>> };
  return { ...defaultsOf(properties), ...overrides } as HdfsSettings; // the schema guarantees the type
}
