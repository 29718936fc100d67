import { interleaved } from '../../harness/rounds.js';
import type { Workbench } from '../../harness/workbench.js';
import { type Fleet, type FleetFigures, RunningFleet } from './fleet.js';

/** Provides an empty store, passes its fleet to `measure`, and removes the store afterwards. */
export type Setup<Figures = FleetFigures> = (
  measure: (fleet: Fleet) => Promise<readonly FleetFigures[]>,
) => Promise<readonly Figures[]>;

/**
 * Starts and warms up one fleet after another. Then they take turns, so that a change in the machine's speed affects
 * all of them.
 * @returns the figures of each fleet, one per round
 */
export async function alternateFleets<Figures>(
  bench: Workbench,
  title: string,
  setups: readonly (readonly [name: string, setup: Setup<Figures>])[],
): Promise<Record<string, readonly Figures[]>> {
  const results: Record<string, readonly Figures[]> = Object.fromEntries(setups.map(([name]) => [name, []]));
  const turns: Record<string, () => Promise<FleetFigures>> = {};
  let rounds: Record<string, FleetFigures[]> = {};
  // A store exists only during its setup's call, so the calls are nested.
  const runFrom = async (index: number): Promise<void> => {
    const [name, setup] = setups[index] ?? [];
    if (name === undefined || setup === undefined) {
      rounds = await interleaved(bench.scale.fleet.rounds, title, turns);
      return;
    }
    results[name] = await setup(async (fleet) => {
      console.error(`  ${title}, warm-up: ${name}`);
      const running = await RunningFleet.start(bench, fleet);
      turns[name] = () => running.round();
      await runFrom(index + 1);
      await running.stop();
      return rounds[name] ?? [];
    });
  };
  await runFrom(0);
  return results;
}
