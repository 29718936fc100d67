import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { freePort } from '../../support/free-port.js';

export interface LocalRedis {
  /** BullMQ's `connection`. */
  readonly connection: { readonly host: string; readonly port: number };
  stop(): Promise<void>;
}

/** Starts a Redis on loopback that stores nothing on disk. */
export async function startRedis(...options: string[]): Promise<LocalRedis> {
  const port = await freePort();
  const words = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--dir', tmpdir(), ...options];
  const child = spawn('redis-server', words, { stdio: ['ignore', 'pipe', 'inherit'] });
  await new Promise<void>((resolve, reject) => {
    let output = '';
    child.stdout.on('data', (chunk) => {
      output += chunk;
      if (output.includes('Ready to accept connections')) resolve();
    });
    child.on('error', (cause) => reject(new Error('install redis-server 6.2 or later', { cause })));
    child.on('exit', () => reject(new Error(`redis-server ended: ${output}`)));
  });
  return {
    connection: { host: '127.0.0.1', port },
    async stop() {
      if (child.kill('SIGKILL')) await once(child, 'exit');
    },
  };
}
