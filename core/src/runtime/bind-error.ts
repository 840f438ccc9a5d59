import { RobustError } from './errors.ts';

/** Explains why a listener cannot open. `setting` is the section that has its `host` and `port`. */
export function bindError(
  options: { host: string; port: number; setting: string; reusePort?: boolean | undefined },
  cause: NodeJS.ErrnoException,
): RobustError {
  const where = `${options.host}:${options.port}`;
  if (cause.code === 'EADDRINUSE')
    return new RobustError('PORT_IN_USE', `${options.setting}.port: ${where} is in use by another program`, {
      cause,
      hint: options.reusePort
        ? 'All processes that share a port must set reusePort and run as the same user'
        : `Set ${options.setting}.port to a free port, or to 0 for any, in the configuration or with --set`,
    });
  if (options.reusePort && cause.code === 'ENOTSUP')
    return new RobustError('BIND_FAILED', `cannot share ${where}: this operating system does not support reusePort`, {
      cause,
      hint: `Remove ${options.setting}.reusePort, and give each node its own port`,
    });
  return new RobustError('BIND_FAILED', `cannot listen on ${where}: ${cause.message}`, {
    cause,
    hint: `Check ${options.setting}.host and ${options.setting}.port`,
  });
}
