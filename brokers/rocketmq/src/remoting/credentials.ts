import type { Credentials } from '../model/port.ts';
import type { RocketSettings } from '../settings.ts';
import { verifySignature } from '../signatures.ts';
import type { Command } from './frame.ts';

/** The signature covers the values of all other fields, sorted by name, followed by the body. */
export function credentialsIn({ fields, body }: Command, settings: RocketSettings): Credentials {
  const { AccessKey: accessKey, SecurityToken: securityToken } = fields;
  const read = () => {
    const { Signature: signature = '', ...others } = fields;
    const values = Object.keys(others)
      .sort()
      .map((name) => others[name]);
    return { signature: Buffer.from(signature, 'base64'), signed: [values.join(''), body] };
  };
  return { accessKey, securityToken, isSigned: verifySignature(settings, accessKey, read) };
}
