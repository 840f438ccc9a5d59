import { type MqttError, protocolError } from '../errors.ts';
import { REASON } from './reason-codes.ts';

/** A client sends it before it has logged in. Every CONNECT of MQTT 3.1.1 fits: five fields of 64 KiB. */
export const MAX_CONNECT_BYTES: number = 384 * 1024;
export const MAX_USER_PROPERTIES = 4096;
/** In one SUBSCRIBE or UNSUBSCRIBE. Some clients renew all their subscriptions in one packet. */
export const MAX_FILTERS = 10_000;

export function tooMany(what: string, limit: number): MqttError {
  return protocolError(`more than ${limit} ${what} in one packet`, REASON.packetTooLarge);
}
