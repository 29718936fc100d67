export { BrokerMetrics } from './broker-metrics.js';
export { MetricsModule } from './metrics.module.js';
export { MetricsExporter } from './metrics.exporter.js';
export { ScrapeController } from './scrape.controller.js';
