import { resolve } from 'node:path';
import { type NodeProcess, nodeProcesses } from '../../support/node-process.js';

const PROGRAM = resolve('test/queues/heap.program.mjs');

/** Starts scenarios of heap.program.mjs, and kills them after each test. Call at the top of a spec. */
export function smallHeaps(...nodeArguments: string[]) {
  const run = nodeProcesses();
  const start = (heapMb: number, ...programArguments: string[]): NodeProcess =>
    run(PROGRAM, {
      cwd: process.cwd(),
      arguments: programArguments,
      nodeArguments: [`--max-old-space-size=${heapMb}`, '--max-semi-space-size=4', ...nodeArguments],
    });
  /** Fails unless the program ends well. */
  const finish = async (heapMb: number, ...programArguments: string[]): Promise<NodeProcess> => {
    const program = start(heapMb, ...programArguments);
    const { code, signal } = await program.ended();
    if (code !== 0) throw new Error(`it ended with ${signal ?? code}: ${program.output}${program.errors}`);
    return program;
  };
  return { start, finish };
}
