/** The packet ends at `end` in `bytes`, and its fixed header at `body`. */
export type OnPacket = (type: number, packetId: number, bytes: Buffer, end: number, body: number) => void;

/** Splits a stream into MQTT packets with minimal parsing, so that the client is not the bottleneck. */
export class Frames {
  readonly #on: OnPacket;
  #rest: Buffer = Buffer.alloc(0);

  /**
   * `packetId` is set for packets that have one after the fixed header, and for a PUBLISH with QoS 1 or 2. Otherwise it
   * is 0.
   */
  constructor(on: OnPacket) {
    this.#on = on;
  }

  push(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    for (;;) {
      let length = 0;
      let body = at + 1;
      for (let shift = 0; ; shift += 7) {
        const byte = bytes[body++];
        if (byte === undefined) {
          this.#rest = bytes.subarray(at);
          return;
        }
        length |= (byte & 0x7f) << shift;
        if (byte < 0x80) break;
      }
      if (body + length > bytes.length) {
        this.#rest = bytes.subarray(at);
        return;
      }
      const first = bytes[at] ?? 0;
      const type = first >> 4;
      const idAt = type === PUBLISH ? body + 2 + bytes.readUInt16BE(body) : body;
      const hasId = type === PUBLISH ? (first & 0x06) !== 0 : length >= 2 && type !== CONNACK;
      this.#on(type, hasId ? bytes.readUInt16BE(idAt) : 0, bytes, body + length, body);
      at = body + length;
    }
  }
}

export const CONNACK = 2;
export const PUBLISH = 3;
export const PUBACK = 4;
export const SUBACK = 9;
