import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server } from 'node:net';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { CalledProgram } from '../../harness/called-program.js';
import { median } from '../../harness/statistics.js';
import type { Workbench } from '../../harness/workbench.js';
import type { Period } from './fleet.js';
import { machineMs } from './member.js';

const HOST = '127.0.0.1';
const PING_PAUSE_MS = 20;
const IDLE_PINGS = 10;

export interface DelayProxyCalls {
  /** Returns a new port of 127.0.0.1 that leads to the given one. */
  readonly forward: (port: number) => Promise<number>;
}

/** The median time of a ping through the proxy. Timers are inexact, and a busy machine delays the proxy. */
export interface RoundTrips {
  readonly idleRoundTripMs: number;
  readonly loadedRoundTripMs: number;
}

/** Runs a measurement through a proxy that delays every response of the server on `port`. */
export async function throughProxy<Figures extends { readonly period: Period }>(
  bench: Workbench,
  delayMs: number,
  port: number,
  measure: (proxyPort: number) => Promise<readonly Figures[]>,
): Promise<(Figures & RoundTrips)[]> {
  const script = join(import.meta.dirname, 'delay-proxy.program.js');
  const proxy = await CalledProgram.start<DelayProxyCalls>(bench, script, delayMs);
  const echo = createServer({ noDelay: true }, (socket) => socket.on('error', () => {}).pipe(socket));
  const pinger = connect({ host: HOST, port: await proxy.call('forward', await listen(echo)), noDelay: true });
  const ping = async (): Promise<Period> => {
    await setTimeout(PING_PAUSE_MS);
    const startMs = machineMs();
    pinger.write('.');
    await once(pinger, 'data');
    return { startMs, endMs: machineMs() };
  };

  const idle: Period[] = [];
  while (idle.length < IDLE_PINGS) idle.push(await ping());
  const done = new AbortController();
  const pings: Period[] = [];
  const forwarded = await proxy.call('forward', port);
  const [rounds] = await Promise.all([
    measure(forwarded).finally(() => done.abort()),
    (async () => {
      while (!done.signal.aborted) pings.push(await ping());
    })(),
  ]);
  pinger.destroy();
  echo.close();
  await proxy.stop();
  return rounds.map((figures) => {
    const loaded = pings.filter(
      ({ startMs, endMs }) => endMs >= figures.period.startMs && startMs < figures.period.endMs,
    );
    return { ...figures, idleRoundTripMs: medianMs(idle), loadedRoundTripMs: medianMs(loaded) };
  });
}

/** Listens on a free port of 127.0.0.1, and returns it. */
export async function listen(server: Server): Promise<number> {
  await once(server.listen(0, HOST), 'listening');
  return (server.address() as AddressInfo).port;
}

function medianMs(pings: readonly Period[]): number {
  return median(pings.map(({ startMs, endMs }) => endMs - startMs));
}
