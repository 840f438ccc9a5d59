/** Servers that `start` spawns before it returns end their threads of this name on SIGUSR2. */
export function withThreadKiller<T>(thread: string, start: () => T): T {
  const { NODE_OPTIONS = '' } = process.env;
  const code = `const workers = [];
    process.on('worker', (worker) => workers.push(worker));
    process.on('SIGUSR2', () => workers.forEach((one) => one.threadName === '${thread}' && one.terminate()));`;
  process.env.NODE_OPTIONS = `${NODE_OPTIONS} --import=data:text/javascript,${encodeURIComponent(code)}`;
  try {
    return start();
  } finally {
    process.env.NODE_OPTIONS = NODE_OPTIONS;
  }
}
