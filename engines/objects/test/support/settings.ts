import { OBJECT_PROPERTIES, type ObjectSettings } from '../../src/settings.ts';

/** The schema's defaults with the given overrides. */
export function settingsOf(overrides: Partial<ObjectSettings> = {}): ObjectSettings {
  return { ...defaultsOf(OBJECT_PROPERTIES), ...overrides } as ObjectSettings; // the schema guarantees the type
}

export function defaultsOf(properties: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const values: Record<string, unknown> = {};
  for (const [name, property] of Object.entries(properties)) {
    const { default: fallback, properties: inner } = property as {
      readonly default?: unknown;
      readonly properties?: Readonly<Record<string, unknown>>;
    };
    if (inner !== undefined) values[name] = defaultsOf(inner);
    else if (fallback !== undefined) values[name] = fallback;
  }
  return values;
}
