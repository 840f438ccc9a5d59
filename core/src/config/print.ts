import type { JsonSchema } from '../runtime/json-schema.ts';
import type { Config } from './config.ts';
import { dotted, isObject, type Json, type JsonObject, type Path } from './draft.ts';
import { describeOrigin } from './issue.ts';
import { redactUrl, SECRET_MASK } from './redact-url.ts';
import { CORE_SCHEMA } from './schema.ts';
import { childrenOf, printableValue } from './variables.ts';

export interface ConfigLine {
  /** `brokers.kafka.port` */
  readonly path: string;
  readonly value: Json;
  /** `robust.yaml:3:5`, a variable, a flag, or `default`. */
  readonly origin: string;
}

/** All effective settings, with secrets masked. */
export function configValues({ draft, engines, engineTemplates = [], brokers }: Config): JsonObject {
  // the root is a map
  const shown = printableValue(draft, []) as JsonObject;
  maskSecrets(shown, CORE_SCHEMA);
  for (const [part, plugins] of Object.entries({ engines, engineTemplates, brokers })) {
    const instances = shown[part];
    if (!isObject(instances)) continue;
    for (const { name, definition, clash } of plugins)
      for (const schema of [definition.configSchema, clash?.builtIn?.definition.configSchema ?? {}])
        maskSecrets(instances[name], schema);
  }
  // the root is a map
  return withRedactedUrls(shown) as JsonObject;
}

/** All effective settings with their origins, in schema order, with secrets masked. */
export function configLines(config: Config): ConfigLine[] {
  const { draft } = config;
  const lines: ConfigLine[] = [];
  const walk = (value: Json, path: Path): void => {
    const entries = childrenOf(value);
    if (entries.length === 0 && path.length > 0) {
      const origin = describeOrigin(draft.exactOrigin(path));
      // a flag's origin includes its value
      const isSecret = String(value).includes(SECRET_MASK);
      lines.push({
        path: dotted(path),
        value,
        origin: isSecret ? origin.replace(/=.*/s, `=${SECRET_MASK}`) : origin,
      });
    }
    for (const [key, inner] of entries) walk(inner, [...path, key]);
  };
  walk(configValues(config), []);
  return lines;
}

function withRedactedUrls(value: Json): Json {
  if (typeof value === 'string') return redactUrl(value);
  if (Array.isArray(value)) return value.map(withRedactedUrls);
  if (!isObject(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, withRedactedUrls(inner)]));
}

function maskSecrets(values: Json | undefined, schema: JsonSchema): void {
  if (Array.isArray(values) && isObject(schema.items)) for (const item of values) maskSecrets(item, schema.items);
  if (!isObject(values)) return;
  const { properties, additionalProperties } = schema;
  for (const name of Object.keys(values)) {
    const property = isObject(properties) && Object.hasOwn(properties, name) ? properties[name] : additionalProperties;
    if (!isObject(property)) continue;
    if (property.secret === true) values[name] = SECRET_MASK;
    else maskSecrets(values[name], property);
  }
}
