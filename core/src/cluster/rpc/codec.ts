/** The encoding of a service's requests or responses. Nodes of different releases must agree on it. */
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

/** For a message without a body. */
export const EMPTY_CODEC: Codec = { encode: () => new Uint8Array(0), decode: () => undefined };
