/**
 * Calls `send` so many times a second, whatever becomes of it. Asleep in between: a client that looks at the clock all
 * the time takes a processor from the broker, and what it measures is the scheduler.
 */
export async function paced(rate: number, seconds: number, send: () => void): Promise<void> {
  const began = performance.now();
  for (let sent = 0; sent < rate * seconds; ) {
    await new Promise((resolve) => setTimeout(resolve, 1));
    const due = Math.min(rate * seconds, ((performance.now() - began) * rate) / 1000);
    for (; sent < due; sent++) send();
  }
}
