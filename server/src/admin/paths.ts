/** Paths of the Admin API. They are separate from the routes, so that the CLI need not load the server. */

export const ARCHIVE: string = '/api/v1/archive';
export const BRIDGES: string = '/api/v1/bridges';
export const CLIENTS: string = '/api/v1/clients';
export const CLOCK: string = '/api/v1/clock';
export const CLUSTER: string = '/api/v1/cluster';
export const DEAD_LETTERS: string = '/api/v1/dead-letters';
/** The most dead letters that one request lists or handles. */
export const MAX_DEAD_LETTERS = 1000;
export const ADDED_ENGINES: string = '/api/v1/added-engines';
export const DEFAULT_ENGINE: string = '/api/v1/default-engine';
export const ENGINES: string = '/api/v1/engines';
export const EVENTS: string = '/api/v1/events';
export const GROUPS: string = '/api/v1/groups';
export const LATER: string = '/api/v1/later';
export const BACKLOGS: string = '/api/v1/backlogs';
export const QUEUES: string = '/api/v1/queues';
export const RETAINED: string = '/api/v1/retained';
export const SESSIONS: string = '/api/v1/sessions';
/** The most sessions that one request deletes. */
export const MAX_DELETED_SESSIONS = 100;
export const SNAPSHOTS: string = '/api/v1/snapshots';
export const TOPICS: string = '/api/v1/topics';
export const TOPIC_RESTORES: string = '/api/v1/topic-restores';
export const DELETED_TOPICS: string = '/api/v1/deleted-topics';
export const TOPIC_SETTINGS: string = '/api/v1/topic-settings';
export const USAGE: string = '/api/v1/usage';

/** `TOPIC:dead` names the dead letters that HTTP queues keep for a topic without a dead-letter topic. */
export const BUILT_IN_LETTERS_SUFFIX = ':dead';

/** The topic whose access rules apply to the dead letters of this name. */
export function guardOfLetters(name: string): string {
  return name.endsWith(BUILT_IN_LETTERS_SUFFIX) ? name.slice(0, -BUILT_IN_LETTERS_SUFFIX.length) : name;
}
