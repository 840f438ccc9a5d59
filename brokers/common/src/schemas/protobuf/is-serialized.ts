/**
 * Whether a Protobuf schema is a descriptor in base64. A .proto file never matches, because it has a brace or a
 * semicolon.
 */
export function isSerialized(schema: string): boolean {
  return /^[A-Za-z0-9+/]+={0,2}$/.test(schema);
}
