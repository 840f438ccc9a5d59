/**
 * Preloaded into each node under test, as `short-timers.mjs?speed=N`. The part of a timer's delay beyond a minute
 * passes N times as fast, so that hourly and daily work happens. Shorter timers include the timeouts of healthy
 * requests.
 */
const UNCHANGED_MS = 60_000;
const speed = Number(new URL(import.meta.url).searchParams.get('speed'));
const original = setTimeout;

if (speed > 1)
  globalThis.setTimeout = Object.assign(
    (run, ms, ...rest) => original(run, ms > UNCHANGED_MS ? UNCHANGED_MS + (ms - UNCHANGED_MS) / speed : ms, ...rest),
    original,
  );
