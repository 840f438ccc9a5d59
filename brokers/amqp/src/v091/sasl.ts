import { AmqpError } from '../errors.ts';
import { readFields } from './codec/field-table.ts';
import { Reader } from './codec/reader.ts';
import { textOf } from './codec/text.ts';

export interface Credentials {
  readonly user?: string;
  readonly password?: Uint8Array;
}

export function mechanismsFor(hasCertificate: boolean): readonly string[] {
  return ['PLAIN', 'AMQPLAIN', 'ANONYMOUS', ...(hasCertificate ? ['EXTERNAL'] : [])];
}

/** Empty for mechanisms that carry no credentials. @throws SYNTAX_ERROR, FRAME_ERROR */
export function credentialsIn(mechanism: string, response: Uint8Array): Credentials {
  const bytes = Buffer.from(response);
  if (mechanism === 'PLAIN') {
    // [authzid] NUL user NUL password (RFC 4616)
    const first = bytes.indexOf(0);
    const second = bytes.indexOf(0, first + 1);
    if (second < 0) throw new AmqpError('SYNTAX_ERROR', 'the response of PLAIN is not NUL user NUL password');
    return { user: textOf(bytes, first + 1, second), password: bytes.subarray(second + 1) };
  }
  if (mechanism !== 'AMQPLAIN') return {};
  const fields = readFields(new Reader(bytes));
  const [user, password] = [fields.get('LOGIN'), fields.get('PASSWORD')];
  if (user?.type !== 'S' || password?.type !== 'S')
    throw new AmqpError('SYNTAX_ERROR', 'the response of AMQPLAIN lacks LOGIN or PASSWORD');
  return { user: textOf(Buffer.from(user.value)), password: password.value };
}
