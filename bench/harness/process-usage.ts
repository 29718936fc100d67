import { readFileSync } from 'node:fs';

/** /proc reports CPU time in hundredths of a second. */
const TICK_MS = 10;

/** Total CPU time of all threads of a process, in milliseconds. Undefined without /proc. */
export function cpuMsOf(pid: number): number | undefined {
  const stat = procFile(pid, 'stat');
  if (stat === undefined) return undefined;
  // The second field is the name in parentheses and may contain spaces. `fields` starts at the third.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
}

/** CPU time between two readings. Undefined if a reading is missing or the difference is below the resolution. */
export function cpuMsBetween(before: number | undefined, after: number | undefined): number | undefined {
  return before === undefined || after === undefined || after <= before ? undefined : after - before;
}

/** Peak resident memory of a process, in megabytes (10⁶ bytes). Undefined without /proc. */
export function peakMemoryMbOf(pid: number): number | undefined {
  return statusMb(pid, 'VmHWM');
}

/** Current resident memory of a process, in megabytes. Undefined without /proc. */
export function memoryMbOf(pid: number): number | undefined {
  return statusMb(pid, 'VmRSS');
}

function statusMb(pid: number, field: string): number | undefined {
  const kibibytes = new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(procFile(pid, 'status') ?? '')?.[1];
  return kibibytes === undefined ? undefined : (Number(kibibytes) * 1_024) / 1e6;
}

function procFile(pid: number, name: string): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch {
    return undefined;
  }
}
