import { isStorageError, type StorageCode, StorageError, type StorageErrorDetails } from '@robustmq/core';
import { errorMessage, packError, STORAGE_CODES } from '@robustmq/core/internal/runtime';

/**
 * Serializes an error for another node. A non-storage error keeps only its message, since its type means nothing there.
 */
export function encodeError(error: unknown): Uint8Array {
  const known = isStorageError(error) ? error : new StorageError('IO_ERROR', errorMessage(error));
  const { message, where, offsets, owner } = known;
  const suffix = where === undefined ? '' : ` (${where})`;
  const text = message.endsWith(suffix) ? message.slice(0, message.length - suffix.length) : message;
  return Buffer.from(JSON.stringify({ ...packError(known), message: text, where, offsets, owner }));
}

/** Decodes the output of {@link encodeError} from any version. */
export function decodeError(bytes: Uint8Array): StorageError {
  try {
    const { code, message, ...details } = JSON.parse(Buffer.from(bytes).toString()) as {
      readonly code: string;
      readonly message: string;
    } & StorageErrorDetails;
    // translated, because callers would take CLOSED to mean that this node is stopping
    if (code === 'CLOSED') return new StorageError('NODE_DOWN', message, details);
    if (Object.hasOwn(STORAGE_CODES, code)) return new StorageError(code as StorageCode, message, details);
    return new StorageError('IO_ERROR', `${code}: ${message}`, details);
  } catch (cause) {
    return new StorageError('IO_ERROR', 'the other node answered with an error that cannot be read', { cause });
  }
}
