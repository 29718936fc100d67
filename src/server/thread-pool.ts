/**
 * Topics and checkpoints sync separately, and the default pool has four threads. Call this before anything uses the
 * pool, which a dynamic import may do.
 */
export function enlargeThreadPool(): void {
  process.env['UV_THREADPOOL_SIZE'] ??= '16';
}
