import { RobustError } from '@robustmq/core';
import { AdminClient } from './admin-client.ts';
import { printable } from './table.ts';
import type { Call } from './verb.ts';

/** Lines about settings that are allowed, but more often a slip than meant. */
export async function topicNotes(call: Call, topic: string): Promise<string> {
  const { flags } = call;
  const notes: string[] = [];
  const ttl = flags.get('message-ttl') ?? '';
  if (/^\d{1,3}$/.test(ttl))
    notes.push(`Records expire after ${ttl} ms. Give a unit, such as 5m, or switch expiry off with never.`);
  if (flags.get('dead-letter-topic') === topic)
    notes.push('A topic that names itself as its dead-letter topic has none.');
  const engineSettings = flags.get('engine-settings') ?? '';
  if (/"replicas"\s*:\s*1\b/.test(engineSettings))
    notes.push('With one replica, the loss of one disk loses records. Stored segments drop their other replicas, too.');
  else if (/"quorum"\s*:\s*1\b/.test(engineSettings))
    notes.push('With a quorum of one, the loss of one disk can lose the newest acknowledged records.');
  for (const flag of ['key-schema', 'value-schema']) {
    const subject = flags.get(flag)?.replaceAll('%t', topic) ?? 'none';
    if (subject !== 'none' && (await isUnknown(call, subject)))
      notes.push(`Subject ${printable(subject)} has no schema yet. The topic refuses records until one is added.`);
  }
  return notes.map((note) => `${note}\n`).join('');
}

async function isUnknown(call: Call, subject: string): Promise<boolean> {
  try {
    await new AdminClient(call).json('GET', `/subjects/${encodeURIComponent(subject)}/versions/latest`);
    return false;
  } catch (error) {
    // the topic is changed already: a user who may not read the subject goes without the note
    return error instanceof RobustError && error.code === 'SUBJECT_UNKNOWN';
  }
}
