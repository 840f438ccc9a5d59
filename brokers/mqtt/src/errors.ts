import { RobustError } from '@robustmq/core';
import { REASON, type ReasonCode } from './codec/reason-codes.ts';

/** A client error. `reason` is its MQTT 5 reason code. */
export class MqttError extends RobustError {
  readonly reason: ReasonCode;

  constructor(code: 'MQTT_MALFORMED' | 'MQTT_PROTOCOL' | 'MQTT_REFUSED', reason: ReasonCode, message: string) {
    super(code, message, { hint: 'See the MQTT specification at the tag in the message' });
    this.name = 'MqttError';
    this.reason = reason;
  }
}

/** A CONNECT that is refused with a CONNACK, in the format of `version`. */
export class ConnectRefused extends MqttError {
  readonly version: 3 | 4 | 5;
  /** The CONNACK return code for MQTT 3. */
  readonly returnCode: number;

  constructor(version: 3 | 4 | 5, reason: ReasonCode, returnCode: number, message: string) {
    super('MQTT_REFUSED', reason, message);
    this.version = version;
    this.returnCode = returnCode;
  }
}

/** The bytes are not a valid packet: 0x81. */
export function malformed(what: string): MqttError {
  return new MqttError('MQTT_MALFORMED', REASON.malformedPacket, what);
}

/** A packet that violates the protocol: 0x82, unless there is a more specific reason code. */
export function protocolError(what: string, reason: ReasonCode = REASON.protocolError): MqttError {
  return new MqttError('MQTT_PROTOCOL', reason, what);
}
