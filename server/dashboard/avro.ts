/** Avro's envelopes: container files, single objects, and the framing of schema registries. */
import { AvroReader, type Decoder, decoderOf } from './avro-reader.ts';

const CONTAINER_MAGIC = [0x4f, 0x62, 0x6a, 1];
const SYNC_BYTES = 16;
const MAX_INFLATED_BYTES = 16 * 1024 * 1024;

export function isAvroContainer(bytes: Uint8Array): boolean {
  return CONTAINER_MAGIC.every((byte, at) => bytes[at] === byte);
}

/** @throws if the bytes cannot be decoded */
export async function avroAsJson(bytes: Uint8Array, schema: string): Promise<string> {
  if (isAvroContainer(bytes)) return await decodeContainer(new AvroReader(bytes.subarray(CONTAINER_MAGIC.length)));
  const decode = decoderOf(JSON.parse(schema));
  // the header is a zero byte and a registry id, or C3 01 and a fingerprint. A value without a header may start with
  // the same bytes, so that case is tried first
  const header = bytes[0] === 0 ? 5 : bytes[0] === 0xc3 && bytes[1] === 1 ? 10 : 0;
  try {
    return decodeAll(decode, bytes);
  } catch (error) {
    if (header === 0) throw error;
    return decodeAll(decode, bytes.subarray(header));
  }
}

function decodeAll(decode: Decoder, bytes: Uint8Array): string {
  const reader = new AvroReader(bytes);
  const json = decode(reader);
  if (reader.left > 0) throw new Error(`${reader.left} bytes are left over`);
  return json;
}

async function decodeContainer(file: AvroReader): Promise<string> {
  const meta = new Map(file.blocks(() => [file.text(), file.text()] as const));
  const codec = meta.get('avro.codec') ?? 'null';
  if (codec !== 'null' && codec !== 'deflate') throw new Error(`the codec ${codec} is not supported`);
  const decode = decoderOf(JSON.parse(meta.get('avro.schema') ?? ''));
  const values: string[] = [];
  let remainingBytes = MAX_INFLATED_BYTES;
  for (file.take(SYNC_BYTES); file.left > 0; file.take(SYNC_BYTES)) {
    const count = file.long();
    const block = new AvroReader(
      codec === 'null' ? file.bytes() : await inflate(file.bytes(), remainingBytes),
      file.budget,
    );
    remainingBytes -= block.left;
    for (let i = 0; i < count; i++) values.push(decode(block));
  }
  return `[${values}]`;
}

async function inflate(bytes: Uint8Array, remainingBytes: number): Promise<Uint8Array> {
  const stream = new Blob([bytes.slice()]).stream().pipeThrough(new DecompressionStream('deflate-raw')).getReader();
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  // Python's writers leave part of the zlib checksum after the data, so errors are ignored; the decoder detects real
  // truncation
  const read = async () => (await stream.read().catch(() => undefined))?.value;
  for (let left = remainingBytes, chunk = await read(); chunk !== undefined; chunk = await read()) {
    left -= chunk.length;
    if (left < 0) throw new Error('the value is too large');
    chunks.push(chunk);
  }
  return new Uint8Array(await new Blob(chunks).arrayBuffer());
}
