/** For worker threads. It is not public API. */
export { ask, type JobRequest, onRequest, respond, serveJobs, startStep } from '../runtime/async/job-worker.ts';
export { free } from '../runtime/free.ts';
export { systemClock } from '../runtime/system.ts';
