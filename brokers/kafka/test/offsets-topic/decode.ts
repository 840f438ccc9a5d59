import { Reader } from '../../src/wire/reader.ts';

/**
 * Formats a `__consumer_offsets` record as one line. The tests in `test/clients/kafka-clients/` check the record
 * format with Apache Kafka's own decoders.
 */
export function formatRecord({ key, value }: { key: Uint8Array | null; value: Uint8Array | null }): string {
  const keyReader = readerOf(key ?? Buffer.alloc(0));
  const isCommit = keyReader.int16() === 1;
  const group = keyReader.string(false);
  const name = isCommit ? `${group} ${keyReader.string(false)}-${keyReader.int32()}` : group;
  if (value === null) return `${name} deleted`;
  const reader = readerOf(value);
  const version = reader.int16();
  if (isCommit) return `${name} at ${reader.int64()}${version === 1 ? ', expires' : ''}`;
  const text = () => reader.string(false);
  const [, generation] = [text(), reader.int32(), text(), text(), reader.int64()];
  const members = Array.from({ length: reader.int32() }, () => {
    const [, instanceId, , , , , , assignment] = [
      ...[text(), text(), text(), text(), reader.int32(), reader.int32()],
      ...[reader.bytes(false), reader.bytes(false)],
    ];
    return `${instanceId}:${assignment}`;
  });
  return `${name} generation ${generation} [${members.sort().join(' ')}]`;
}

function readerOf(bytes: Uint8Array): Reader {
  return new Reader(Buffer.from(bytes), 0, Number.POSITIVE_INFINITY);
}
