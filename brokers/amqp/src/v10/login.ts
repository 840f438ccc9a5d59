import type { Login } from '@robustmq/core';
import type { Mechanism } from './handshake.ts';

/** Parses the credentials of a SASL response. Undefined if they cannot be valid. */
export function loginOf(mechanism: Mechanism, response: Buffer | undefined, connection: Login): Login | undefined {
  if (mechanism !== 'PLAIN') return connection;
  // [authorization id] NUL user NUL password (RFC 4616)
  const first = response?.indexOf(0) ?? -1;
  const second = response?.indexOf(0, first + 1) ?? -1;
  if (response === undefined || second < 0) return undefined;
  const user = response.toString('utf8', first + 1, second);
  if (first > 0 && response.toString('utf8', 0, first) !== user) return undefined;
  return { ...connection, user, password: response.subarray(second + 1) };
}
