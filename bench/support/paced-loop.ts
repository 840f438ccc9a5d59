import type { LoopResult, Send } from './closed-loop.ts';

/**
 * Sends at a fixed rate without waiting for earlier sends. Measures for `seconds`, after a warm-up of a fifth of that
 * time.
 */
export async function pacedLoop(perSecond: number, seconds: number, send: Send): Promise<LoopResult> {
  const began = performance.now();
  const measureFrom = began + seconds * 200;
  const end = measureFrom + seconds * 1000;
  const samples: number[] = [];
  const free: number[] = [];
  let clients = 0;
  let sent = 0;
  let failure: unknown;
  for (let now = began; now < end && failure === undefined; now = performance.now()) {
    for (const due = ((now - began) / 1000) * perSecond; sent < due; sent++) {
      const client = free.pop() ?? clients++;
      const sentAt = performance.now();
      send(client, (error) => {
        failure ??= error;
        free.push(client);
        if (sentAt >= measureFrom) samples.push(performance.now() - sentAt);
      });
    }
    // sleep, because busy-waiting would take a core from the other nodes
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  while (free.length < clients && failure === undefined) await new Promise((resolve) => setImmediate(resolve));
  if (failure !== undefined) throw failure;
  const sorted = samples.toSorted((a, b) => a - b);
  const at = (share: number): number => sorted[Math.floor(sorted.length * share)] ?? Number.NaN;
  return { perSecond: samples.length / seconds, p50Ms: at(0.5), p99Ms: at(0.99) };
}
