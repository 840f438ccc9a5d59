/**
 * Calls `send` `rate` times per second without waiting for results. It sleeps in between, because a busy-waiting client
 * would take a core from the broker and end up measuring the scheduler.
 */
export async function paced(rate: number, seconds: number, send: () => void): Promise<void> {
  const began = performance.now();
  for (let sent = 0; sent < rate * seconds;) {
    await new Promise((resolve) => setTimeout(resolve, 1));
    const due = Math.min(rate * seconds, ((performance.now() - began) * rate) / 1000);
    for (; sent < due; sent++) send();
  }
}
