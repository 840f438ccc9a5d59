import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * The lowest memory limit of the process's cgroup and its ancestors, or Infinity. `process.constrainedMemory()` misses
 * the limit of a systemd slice or, in cgroup v1, of an ECS task, and takes a reservation in cgroup v1 for a limit.
 */
export function cgroupLimitBytes(read: (path: string) => string = readOrEmpty): number {
  const groups = read('/proc/self/cgroup');
  const v1 = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(groups)?.[1];
  const v2 = /^0::(.*)$/m.exec(groups)?.[1];
  const limitsOf = (group: string): (string | undefined)[] => {
    // above memory.high, the kernel throttles the process
    if (v1 === undefined) return ['memory.max', 'memory.high'].map((file) => read(join('/sys/fs/cgroup', group, file)));
    const folder = join('/sys/fs/cgroup/memory', group);
    // also covers the ancestors that a container cannot see
    const inherited = /^hierarchical_memory_limit (\d+)/m.exec(read(join(folder, 'memory.stat')))?.[1];
    return [inherited, read(join(folder, 'memory.limit_in_bytes'))];
  };
  const limits = withAncestors(v1 ?? v2 ?? '/').flatMap(limitsOf);
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0));
}

function withAncestors(path: string): string[] {
  return path === dirname(path) ? [path] : [path, ...withAncestors(dirname(path))];
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // not Linux, or a container that has its own cgroup mounted as the root
    return '';
  }
}
