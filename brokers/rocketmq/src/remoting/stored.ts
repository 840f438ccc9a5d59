/**
 * Messages as consumers decode them: the entries of RocketMQ's commit log.
 *
 *     size i32 | magic i32 | body CRC i32 | queue i32 | flag i32 | queue offset i64 | commit log offset i64 |
 *     sysFlag i32 |
 *     born at i64 | born host 4 + port i32 | stored at i64 | store host 4 + port i32 | reconsume times i32 |
 *     prepared offset i64 |
 *     body length i32 | body | topic length i8 (version 2: i16) | topic | properties length i16 | properties
 */
import { isIPv4 } from 'node:net';
import { crc32 } from 'node:zlib';
import { setInt64 } from '@robustmq/core/internal/batch';
import type { StoredMessage } from '../model/port.ts';
import { propertiesOf } from './properties.ts';

const MAGIC_V1 = -626_843_481;
const MAGIC_V2 = -626_843_477;
const BODY_POSITION = 88;

/** The address in stored messages and their offset ids. Tools connect to it to look a message up. */
export class StoreHost {
  readonly ip: number;
  readonly port: number;
  readonly #hex: string;

  constructor(host: string, port: number) {
    this.ip = ipv4(host);
    this.port = port;
    this.#hex = hex(this.ip, 8) + hex(port, 8);
  }

  offsetId(locator: bigint): string {
    return this.#hex + hex(locator, 16);
  }
}

function hex(value: number | bigint, digits: number): string {
  return value.toString(16).toUpperCase().padStart(digits, '0');
}

/** Converts an IPv4 address to an integer. Host names and IPv6 addresses become 0.0.0.0. */
function ipv4(host: string): number {
  const plain = host.replace(/^::ffff:|:\d+$/g, '');
  return isIPv4(plain) ? plain.split('.').reduce((ip, part) => ip * 256 + Number(part), 0) : 0;
}

export interface StoredOptions {
  readonly storeHost: StoreHost;
  readonly language: string;
  /** Encoded properties to add to every message. */
  readonly more?: string;
}

/** All messages must belong to one topic. */
export function encodeStored(
  messages: readonly StoredMessage[],
  { storeHost, language, more = '' }: StoredOptions,
): Buffer {
  const topic = Buffer.from(messages[0]?.topic ?? '');
  // Java reads the one-byte topic length as signed. Go reads it as unsigned and does not support version 2.
  const isLong = topic.length > (language === 'GO' ? 255 : 127);
  const fixed = BODY_POSITION + (isLong ? 2 : 1) + topic.length + 2;
  const properties = messages.map((message) => propertiesOf(message, more));
  let size = 0;
  for (const [index, { body }] of messages.entries())
    size += fixed + body.length + Buffer.byteLength(properties[index] ?? '');
  const bytes = Buffer.allocUnsafe(size);
  const view = new DataView(bytes.buffer, bytes.byteOffset, size);
  let bornHost: string | undefined;
  let bornIp = 0;
  let at = 0;
  for (const [index, message] of messages.entries()) {
    const { body } = message;
    if (message.bornHost !== bornHost) {
      bornHost = message.bornHost;
      bornIp = ipv4(bornHost ?? '');
    }
    view.setInt32(at + 4, isLong ? MAGIC_V2 : MAGIC_V1);
    view.setInt32(at + 8, crc32(body) & 0x7fff_ffff);
    view.setInt32(at + 12, message.queue);
    view.setInt32(at + 16, message.flag ?? 0);
    setInt64(view, at + 20, message.offset);
    view.setBigUint64(at + 28, message.locator);
    view.setInt32(at + 36, 0);
    setInt64(view, at + 40, message.bornAt ?? message.storedAt);
    view.setUint32(at + 48, bornIp);
    view.setInt32(at + 52, 0);
    setInt64(view, at + 56, message.storedAt);
    view.setUint32(at + 64, storeHost.ip);
    view.setInt32(at + 68, storeHost.port);
    view.setInt32(at + 72, message.retries ?? 0);
    setInt64(view, at + 76, 0);
    view.setInt32(at + 84, body.length);
    bytes.set(body, at + BODY_POSITION);
    let end = at + BODY_POSITION + body.length;
    if (isLong) bytes[end++] = topic.length >> 8;
    bytes[end++] = topic.length;
    bytes.set(topic, end);
    end += topic.length;
    const written = bytes.write(properties[index] ?? '', end + 2);
    view.setInt16(end, written);
    end += 2 + written;
    view.setInt32(at, end - at);
    at = end;
  }
  return bytes;
}
