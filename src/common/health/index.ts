export { HealthReporter, NOT_CACHED, type HealthReport } from './health.reporter.js';
export { indicatorResult, type IndicatorResult } from './indicator-result.js';
