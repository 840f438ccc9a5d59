import { readFileSync } from 'node:fs';

export interface Usage {
  /** CPU time of all threads. */
  readonly seconds: number;
  readonly mainThreadSeconds: number;
  readonly residentBytes: number;
}

export function usageOf(pid: number): Usage {
  const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1]?.split(' ') ?? [];
  const resident = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1];
  const own = (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
  const mainThreadSeconds = Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'latin1'), 10) / 1e9;
  return { seconds: own, mainThreadSeconds, residentBytes: Number(resident) * 1024 };
}

const TICKS_PER_SECOND = 100;
