/** The source's side: what a cluster stores outside its users' topics, so that no mirror copies it. */
import type { Meta } from '../meta/port.ts';

interface State {
  readonly what: string;
  /** It holds messages or consumers' positions, which an operator cannot create again. */
  readonly isData?: true;
  /** It is in use if this internal topic has been written, or if Meta has a row with one of these prefixes. */
  readonly topic?: string;
  readonly prefixes?: readonly string[];
}

const STATES: readonly State[] = [
  { what: 'users', prefixes: ['user/'] },
  { what: 'access rules', prefixes: ['acl/', 'amqp-permission/'] },
  { what: 'quotas', prefixes: ['quota/'] },
  { what: 'schemas', prefixes: ['schema/'] },
  { what: 'transactional ids', topic: '__transactions' },
  { what: 'MQTT sessions', topic: '__sessions', isData: true },
  { what: 'MQTT retained messages', topic: '__retained', isData: true },
  { what: 'delayed messages', topic: '__later', isData: true },
  { what: 'AMQP definitions (virtual hosts, queues, exchanges, bindings, policies)', prefixes: ['brokers/amqp/'] },
  { what: 'acknowledgements and settings of queues and share groups', topic: '__queues' },
  { what: 'RocketMQ groups and undecided transactions', topic: '__robust.rocketmq', isData: true },
];

export const ALL_UNCOPIED_STATE: readonly string[] = STATES.map(({ what }) => what);
export const UNCOPIED_DATA: readonly { readonly what: string; readonly topic: string }[] = STATES.flatMap(
  ({ what, topic, isData }) => (isData && topic ? { what, topic } : []),
);

/** The part of {@link ALL_UNCOPIED_STATE} that this cluster uses. @throws META_UNAVAILABLE */
export async function uncopiedState(meta: Meta, isWritten: (topic: string) => Promise<boolean>): Promise<string[]> {
  const used = STATES.map(async ({ what, topic, prefixes = [] }) => {
    const pages = await Promise.all(prefixes.map((prefix) => meta.list({ prefix, limit: 1 })));
    return (topic !== undefined && (await isWritten(topic))) || pages.some(({ entries }) => entries.length > 0)
      ? [what]
      : [];
  });
  return (await Promise.all(used)).flat();
}
