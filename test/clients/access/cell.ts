import { eventually } from '../../support/wait.ts';
import { Attempt } from './attempt.ts';
import { Refused } from './row.ts';

const TIMEOUT_MS = 60_000;

/**
 * One cell of the access test table: an operation (the row) tested in one permission scenario (the column). `before`
 * runs with the user's initial permissions, and `after` once they have changed.
 */
export class Cell {
  /** What went wrong, if anything. */
  problem;
  #site;
  #client;
  #started;

  constructor(site, { protocol, row, column, permission, login }) {
    this.#site = site;
    Object.assign(this, { protocol, row, column, permission, login });
  }

  get name() {
    return `${this.protocol.name} ${this.row.way}${this.permission ? ` (without ${this.permission})` : ''}`;
  }

  before() {
    const { row, column } = this;
    return this.#step('before the permissions changed', async () => {
      // Skip rows that create or delete resources: they are slow, and the first column already shows that they work
      // while allowed.
      if (column.change !== undefined && (row.audit ?? row.prepare) !== undefined && row.start === undefined) {
        this.#client = await this.#site.connect(this.protocol, this.login);
        return;
      }
      const attempt = await this.#attempt();
      await this.#expect(!column.withholds, attempt, async () => {
        this.#client = await this.#site.connect(this.protocol, this.login);
        attempt.client = this.#client;
        if (row.start !== undefined) this.#started = { attempt, finish: await row.start(attempt) };
        else await row.use(attempt);
        if (column.withholds) await this.#started?.finish(attempt);
      });
    });
  }

  after() {
    const { row, column } = this;
    if (column.withholds || (column.change === undefined && row.start === undefined)) return undefined;
    return this.#step('afterwards', async () => {
      const outlives = row.outlivesAuthor && (column.endsLogin || this.permission?.includes(' amqp '));
      const isRevoked = column.change !== undefined && !(column.keepsUser && row.survivesPassword) && !outlives;
      if (column.endsLogin) await this.#client.closed;
      if (column.endsLogin && row.start === undefined) return await this.#expectNoLogin();
      const attempt = this.#started?.attempt ?? (await this.#attempt());
      Object.assign(attempt, { client: this.#client, isRevoked });
      await this.#expect(!isRevoked, attempt, () => (this.#started?.finish ?? row.use)(attempt));
    });
  }

  /**
   * Checks that the ended login no longer works. A closed connection needs no check. If the protocol sends the login
   * with each request, the request must be refused before any resource is looked up.
   */
  async #expectNoLogin() {
    if (this.#client.closed !== undefined) return;
    const attempt = Object.assign(new Attempt(this.#site, this.login), { client: this.#client });
    if ((await refusalOf(() => this.row.use(attempt))) === undefined)
      throw new Error('the operation was allowed, but should have been refused');
  }

  async #attempt() {
    const attempt = new Attempt(this.#site, this.login);
    await this.row.prepare?.(attempt);
    return attempt;
  }

  async #expect(isAllowed, attempt, act) {
    const refusal = await refusalOf(act);
    if (isAllowed && refusal) throw new Error(`the operation was refused ${refusal.message}`);
    if (!isAllowed && !refusal) throw new Error('the operation was allowed, but should have been refused');
    const { effect } = this.row;
    if (effect === undefined) return;
    if (isAllowed) await eventually(() => effect(attempt), Boolean, TIMEOUT_MS / 2, "the operation's effect");
    else if (await effect(attempt)) throw new Error('the operation was refused, but took effect');
  }

  /** Records a failure instead of throwing it, so that one run shows all failing cells. */
  async #step(when, work) {
    if (this.problem !== undefined) return;
    const late = Promise.withResolvers();
    const timer = setTimeout(() => late.reject(new Error('the operation timed out')), TIMEOUT_MS);
    try {
      await Promise.race([work(), late.promise]);
    } catch (error) {
      this.problem = `${this.name}, ${when}: ${error.message}`;
    }
    clearTimeout(timer);
  }
}

async function refusalOf(act) {
  try {
    return void (await act());
  } catch (error) {
    if (error instanceof Refused) return error;
    throw error;
  }
}
