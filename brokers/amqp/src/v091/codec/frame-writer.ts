import type { Message } from '../../model/message.ts';
import { BASIC_CLASS, FRAME, FRAME_END, FRAME_OVERHEAD } from './frame.ts';
import { type Method, writeMethod } from './method.ts';
import { writeProperties } from './properties.ts';
import { Writer } from './writer.ts';

/** The subset of `CorkedWriter` used here. */
export interface Output {
  readonly page: Buffer;
  claim(bytes: number): number;
  write(chunk: Uint8Array): void;
}

/** Larger bodies are written without being copied. */
const MAX_COPIED_BODY_BYTES = 4096;
/** Shared by all connections: frames are assembled here and flushed before the call returns. */
const scratch = new Writer(16_384);

/**
 * Writes a method frame, followed by the content if there is any: `content = header-frame *body-frame`, `header =
 * class-id weight body-size properties`.
 * @returns the number of bytes written
 */
export function writeFrames(
  output: Output,
  maxFrameBytes: number,
  channel: number,
  method: Method,
  content?: Pick<Message, 'properties' | 'body'>,
): number {
  scratch.at = 0;
  let size = begin(FRAME.method, channel);
  writeMethod(scratch, method);
  end(size);
  if (content === undefined) return flush(output);
  const { body } = content;
  size = begin(FRAME.header, channel);
  scratch.long(BASIC_CLASS << 16);
  scratch.longlong(body.length);
  writeProperties(scratch, content.properties);
  end(size);
  let written = 0;
  const maxPayloadBytes = maxFrameBytes - FRAME_OVERHEAD;
  for (let at = 0; at < body.length; at += maxPayloadBytes) {
    const part = body.length <= maxPayloadBytes ? body : body.subarray(at, at + maxPayloadBytes);
    size = begin(FRAME.body, channel);
    scratch.bytes.writeUInt32BE(part.length, size);
    if (body.length <= MAX_COPIED_BODY_BYTES) scratch.raw(part);
    else {
      written += flush(output) + part.length;
      output.write(part);
    }
    scratch.octet(FRAME_END);
  }
  return written + flush(output);
}

export const HEARTBEAT: Uint8Array = Uint8Array.of(FRAME.heartbeat, 0, 0, 0, 0, 0, 0, FRAME_END);

/** @returns the position of the size field */
function begin(type: number, channel: number): number {
  scratch.octet(type);
  scratch.short(channel);
  return scratch.claim(4);
}

function end(size: number): void {
  scratch.lengthAt(size);
  scratch.octet(FRAME_END);
}

function flush(output: Output): number {
  const length = scratch.at;
  const at = output.claim(length);
  scratch.bytes.copy(output.page, at, 0, length);
  scratch.at = 0;
  return length;
}
