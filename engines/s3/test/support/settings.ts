import { defaultsOf } from '../../../objects/test/support/settings.ts';
import { type S3Settings, SETTINGS_SCHEMA } from '../../src/settings.ts';

/** The schema's defaults with the given overrides. */
export function settingsOf(overrides: Partial<S3Settings> = {}): S3Settings {
  const { properties = {} } = SETTINGS_SCHEMA as { readonly properties?: Readonly<Record<string, unknown>> };
  return { ...defaultsOf(properties), bucket: 'bucket', ...overrides } as S3Settings; // the schema guarantees the type
}
