import { JobThread } from '../runtime/async/job-thread.ts';
import type { Clock } from '../runtime/world.ts';
import type { Validated, ValidationJob } from './validation-worker.ts';

/** With this many jobs waiting for each thread, the caller is better off doing the work. */
const MAX_JOBS = 32;
/** Another thread starts when each has this many jobs. */
const BUSY_JOBS = 4;
const RESTART_DELAY_MS = 10_000;
/** Shorter than a producer's request timeout. */
const TIMEOUT_MS = 15_000;

interface Member {
  readonly thread: JobThread<ValidationJob, Validated>;
  jobs: number;
}

/**
 * Checks the CRCs and records of batches on worker threads, which start on demand. A thread only confirms valid
 * batches. The caller validates all others itself, so errors and limits do not depend on the threads.
 *
 * Nothing is copied: the memory that holds the batches moves to the thread and back.
 */
export class ValidationThreads {
  /** Whether the threads have cores of their own. If not, there is one thread, which takes from the event loop's. */
  readonly hasSpareCores: boolean;
  readonly #clock: Clock;
  readonly #members: readonly Member[];
  #mayStartAt = 0;

  /** `onError` is called if a thread fails. A job that arrives after a delay starts a new one. */
  constructor(clock: Clock, spareThreads: number, onError: (error: unknown) => void) {
    this.hasSpareCores = spareThreads > 0;
    this.#clock = clock;
    this.#members = Array.from({ length: Math.max(1, spareThreads) }, () => ({
      jobs: 0,
      thread: new JobThread<ValidationJob, Validated>({
        name: 'validation',
        what: 'validating a batch',
        entry: [import.meta.url, 'validation-worker'],
        timeoutMs: TIMEOUT_MS,
        onFailure: (error) => {
          this.#mayStartAt = clock.monotonic() + RESTART_DELAY_MS;
          onError(error);
        },
      }),
    }));
  }

  /**
   * Detaches the job's memory, unless it returns undefined because no thread is running or all are overloaded.
   * @throws CLOSED, TIMEOUT, IO_ERROR; the memory is then lost
   */
  validate(job: ValidationJob): Promise<Validated> | undefined {
    const member = this.#members.find(({ thread, jobs }) => thread.isReady && jobs < BUSY_JOBS) ?? this.#leastBusy();
    return member && run(member, job);
  }

  async close(): Promise<void> {
    await Promise.all(this.#members.map(({ thread }) => thread.close()));
  }

  #leastBusy(): Member | undefined {
    const unready = this.#members.find(({ thread }) => !thread.isReady);
    // an empty job starts the thread, so that no batch waits for that
    if (unready?.jobs === 0 && this.#clock.monotonic() >= this.#mayStartAt)
      run(unready, { memory: new ArrayBuffer(0), ranges: [] }).catch(() => {});
    const usable = this.#members.filter(({ thread, jobs }) => thread.isReady && jobs < MAX_JOBS);
    return usable.sort((a, b) => a.jobs - b.jobs)[0];
  }
}

function run(member: Member, job: ValidationJob): Promise<Validated> {
  member.jobs++;
  return member.thread.run(job, { transfer: [job.memory] }).finally(() => member.jobs--);
}
