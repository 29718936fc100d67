import type { ApplicationConfig, HttpAdapterHost } from '@nestjs/core';
import { RouteClaim } from '../../common/http/index.js';
import { settingsError } from '../../core/index.js';
import type { PublishBodyReader } from './publish-body.reader.js';

/** The path of each application's broker. Each application has one adapter host. */
const paths = new WeakMap<HttpAdapterHost, string>();

/** Keeps the application's body parsers away from the publish routes. */
export class PublishRouteClaim extends RouteClaim {
  /** @throws {MmmqError} if the application has a broker on another path, because their exports would be ambiguous */
  constructor(host: HttpAdapterHost, config: ApplicationConfig, bodies: PublishBodyReader, path: string) {
    super(host, config, bodies, path);
    const other = paths.get(host) ?? path;
    paths.set(host, path);
    if (other === path) return;
    throw settingsError(
      `BrokerModule is imported twice, for /${other} and /${path}, but an application has one broker: ` +
        'import it in the root module only',
    );
  }
}
