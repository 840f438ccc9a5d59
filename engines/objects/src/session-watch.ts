/**
 * Takes the objects of a node that is away out of its hands. A removed node's session is ended. That of a node which is
 * only down is suspended, because its process may still be alive behind a broken link: rewriting the session's row
 * fails all its commits, until the process resumes the session. Either way, nothing adds a reference to an object that
 * was stored before the row was last written, so any node may delete such an object once it is unreferenced. Nor is
 * an upload of records committed if it was unfinished at the suspension.
 */
import { type EngineContext, isStorageError } from '@robustmq/core';
import type { Environment } from './environment.ts';
import type { GrowingFile } from './log/growing-file.ts';
import {
  type DeadRow,
  reservationCodec,
  reservationKey,
  SESSION_PREFIX,
  type SessionRow,
  sessionCodec,
} from './meta/rows.ts';
import { endSession } from './meta/writer-session.ts';

/** Long enough that restarts and short partitions suspend nothing. */
const SUSPEND_AFTER_MS = 30 * 60 * 1000;

export interface SessionWatchOptions extends Pick<EngineContext, 'isGone' | 'registeredNodes'> {
  readonly environment: Environment;
  readonly logFile: Pick<GrowingFile, 'end'> | undefined;
  /** Called whenever this process is found to have the right to write. */
  mayWrite(): void;
}

interface FoundSession {
  readonly key: string;
  readonly revision: number;
  readonly row: SessionRow;
}

/** A session whose unfinished uploads are to be deleted. */
export type AbandonedUploads = SessionUploads &
  (
    | { readonly state: 'ended' }
    | {
        readonly state: 'suspended';
        /** Rows that were read after it resumed may name uploads that it will commit. */
        isStillSuspended(): Promise<boolean>;
      }
  );

interface SessionUploads extends Pick<DeadRow, 'uid' | 'settled' | 'reserved'> {
  readonly name: string;
  /** Its requests may still arrive. */
  readonly mayReappear: boolean;
  markDeleted(): Promise<unknown>;
}

export class SessionWatch {
  /** The suspended sessions of other nodes as of the last check, by key and revision of their row. */
  readonly abandoned: Map<string, AbandonedUploads> = new Map();
  readonly #options: SessionWatchOptions;
  /** When each node that is down was first seen so, in monotonic ms. */
  #downSince = new Map<number, number>();
  #checkingOwn: Promise<void> | undefined;

  constructor(options: SessionWatchOptions) {
    this.#options = options;
  }

  async check(): Promise<void> {
    const { environment, isGone } = this.#options;
    const { meta, clock, random, session } = environment;
    const others = new Map<number, FoundSession>();
    this.abandoned.clear();
    for await (const { key, value, revision } of meta.rows(SESSION_PREFIX)) {
      const node = Number(key.slice(SESSION_PREFIX.length));
      const row = sessionCodec.decode(value, key);
      if (row.uid === session.uid) await this.#checkOwn();
      if (key === session.guard.key || row.uid === '') continue;
      if (await isGone(node)) await endSession({ meta, node, random, clock });
      else if (row.isSuspended !== true) others.set(node, { key, revision, row });
      else if (row.isSuspended === true && row.isErased !== true)
        await this.#noteAbandoned(node, { key, revision, row });
    }
    await this.#suspendDown(others);
  }

  /** Repeats `work` if it was fenced by a suspension, because a node is given shards as soon as it returns. */
  async resuming<T>(work: () => Promise<T>): Promise<T> {
    const { session } = this.#options.environment;
    const { guard } = session;
    try {
      return await work();
    } catch (error) {
      if (!isStorageError(error, 'FENCED')) throw error;
      await this.#checkOwn();
      if (session.guard === guard) throw error;
      return await work();
    }
  }

  #checkOwn(): Promise<void> {
    this.#checkingOwn ??= this.#resumeIfSuspended().finally(() => {
      this.#checkingOwn = undefined;
    });
    return this.#checkingOwn;
  }

  async #resumeIfSuspended(): Promise<void> {
    const { environment, logFile, mayWrite } = this.#options;
    const { meta, session, objects } = environment;
    const entry = await meta.get(session.guard.key);
    const found = entry && { ...entry, row: sessionCodec.decode(entry.value, entry.key) };
    if (found?.row.uid !== session.uid) return;
    if (found.row.isSuspended === true) {
      // other nodes may delete the file that was open, so nothing more may be committed to it
      await logFile?.end();
      if (objects.holdsFiles) return;
      const { isSuspended: _, isErased: __, ...row } = found.row;
      const revision = await this.#rewrite(found, row);
      if (revision === undefined) return;
      session.resumed(revision);
      // a file that was begun during that commit has a number from before the suspension
      await logFile?.end();
    } else if (found.revision !== session.guard.revision) return;
    mayWrite();
  }

  async #noteAbandoned(node: number, found: FoundSession): Promise<void> {
    const { meta } = this.#options.environment;
    const { key, revision, row } = found;
    const entry = await meta.get(reservationKey(node));
    if (entry === undefined) return;
    const { settled, reserved } = reservationCodec.decode(entry.value, entry.key);
    const id = `${key} ${revision}`;
    this.abandoned.set(id, {
      state: 'suspended',
      name: `${node}-${row.life}`,
      uid: row.uid,
      settled,
      reserved,
      mayReappear: true,
      isStillSuspended: async () => (await meta.get(key))?.revision === revision,
      markDeleted: () => this.#rewrite(found, { ...row, isErased: true }).then(() => this.abandoned.delete(id)),
    });
  }

  async #suspendDown(sessions: ReadonlyMap<number, FoundSession>): Promise<void> {
    const { environment, registeredNodes } = this.#options;
    const nodes = sessions.size === 0 ? [] : await registeredNodes();
    const now = environment.clock.monotonic();
    const down = nodes.filter(({ id, isUp }) => !isUp && sessions.has(id));
    this.#downSince = new Map(down.map(({ id }) => [id, this.#downSince.get(id) ?? now]));
    for (const [node, found] of sessions)
      if (now - (this.#downSince.get(node) ?? now) >= SUSPEND_AFTER_MS)
        await this.#rewrite(found, { ...found.row, isSuspended: true });
  }

  /** @returns the new revision, or `undefined` if the row has changed */
  async #rewrite({ key, revision }: FoundSession, row: SessionRow): Promise<number | undefined> {
    const { meta, random } = this.#options.environment;
    const puts = [{ key, value: sessionCodec.encode(row) }];
    const result = await meta.commit({ id: random.uuid(), guards: [{ key, revision }], puts });
    return result.ok ? result.revision : undefined;
  }
}
