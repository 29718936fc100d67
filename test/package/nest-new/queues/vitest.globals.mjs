export { afterEach, beforeEach, expect, it, vi as jest } from 'vitest';
