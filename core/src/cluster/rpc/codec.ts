/**
 * The encoding of a service's requests or responses. Nodes of different releases must agree on it, so a service keeps
 * its codec. A new service of a broker uses `valueService`.
 */
export interface Codec<T = unknown> {
  readonly encode: (value: T) => Uint8Array;
  /** The result is not validated, because nodes trust each other. */
  readonly decode: (bytes: Uint8Array) => unknown;
}

export const JSON_CODEC: Codec = {
  encode: (value) => Buffer.from(JSON.stringify(value)),
  decode: (bytes) => JSON.parse(Buffer.from(bytes).toString()),
};

export const TEXT_CODEC: Codec<string> = {
  encode: (text) => Buffer.from(text),
  decode: (bytes) => Buffer.from(bytes).toString(),
};

/** For a message that is already encoded. */
export const BYTES_CODEC: Codec<Uint8Array> = { encode: (bytes) => bytes, decode: (bytes) => bytes };
