/*
 * Loaded into the release's broker. The clock starts in the past, so that what is due "in an hour" is overdue in every
 * test run.
 */
import { fixHostName } from './host-name.mjs';

const { now } = Date;
const shiftMs = Date.parse('2025-06-01T00:00:00Z') - now();
Date.now = () => now() + shiftMs;
fixHostName();
