import type { JsonSchema } from '@robustmq/core';

/** An object in a request body. Fields that it does not list are refused. */
export function objectSchema(
  required: readonly string[],
  properties: Readonly<Record<string, JsonSchema>>,
): JsonSchema {
  return { type: 'object', additionalProperties: false, ...(required.length > 0 && { required }), properties };
}
