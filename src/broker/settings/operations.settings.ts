import { Checked, Group, Groups, OptionalChecked, OptionalGroup } from './setting.decorators.js';
import { SETTINGS } from './settings.table.js';

export class AdminSettings {
  /** The standalone broker's admin port. Undefined if it is off. An embedded broker uses its application's port. */
  @OptionalChecked('mmmq.admin.port')
  readonly port?: number | undefined;

  /** The address of the admin port. Default 127.0.0.1. */
  @Checked('mmmq.admin.host')
  readonly host: string = SETTINGS['mmmq.admin.host'].default;

  /** Host names, IP addresses and CIDR ranges that a dispatcher added at run time may deliver to. Default none. */
  @Checked('mmmq.admin.allowed-hosts')
  readonly allowedHosts: readonly string[] = [];

  /** Origins at which a proxy serves the console, such as `http://ops.internal:8000`. Default none. */
  @OptionalChecked('mmmq.admin.origins')
  readonly origins?: readonly string[] | undefined;

  /** How long audit entries are kept, in milliseconds. Default 366 days. */
  @Checked('mmmq.admin.audit-max-age-ms')
  readonly auditMaxAgeMs: number = SETTINGS['mmmq.admin.audit-max-age-ms'].default;

  /** How long a message or a ready job may wait before the overview and `mmmq status` warn. Default 300,000 ms. */
  @OptionalChecked('mmmq.admin.max-backlog-age-ms')
  readonly maxBacklogAgeMs?: number | undefined;

  /** Maximum number of schedules added at run time. Default 10,000. */
  @Checked('mmmq.admin.max-schedules')
  readonly maxSchedules: number = SETTINGS['mmmq.admin.max-schedules'].default;

  /** Maximum bytes of the messages of all schedules added at run time. Default 8 MiB. */
  @Checked('mmmq.admin.max-schedules-total-bytes')
  readonly maxSchedulesTotalBytes: number = SETTINGS['mmmq.admin.max-schedules-total-bytes'].default;

  /** Whether adding, changing or running a schedule also needs a `publish:` scope for its topic. Default false. */
  @Checked('mmmq.admin.schedules-need-publish-scope')
  readonly schedulesNeedPublishScope: boolean = SETTINGS['mmmq.admin.schedules-need-publish-scope'].default;
}

/** A limit on published messages. */
export class RateSettings {
  /** Messages per second that may be published. Further ones are rejected with 429. */
  @Checked('mmmq.auth.tokens[].rate.per-second')
  readonly perSecond!: number;

  /** Messages that may be published at once after a pause. Default `perSecond`. */
  @OptionalChecked('mmmq.auth.tokens[].rate.burst')
  readonly burst?: number | undefined;
}

export class TokenSettings {
  /** Identifies the client in logs and in the audit log. */
  @Checked('mmmq.auth.tokens[].name')
  readonly name!: string;

  /** The SHA-256 hash of the token in hexadecimal, as `mmmq token create` prints it. */
  @Checked('mmmq.auth.tokens[].sha256')
  readonly sha256!: string;

  /** What the token may do: `publish:<pattern>`, `queue:<pattern>`, `read`, `operate` or `admin`. */
  @Checked('mmmq.auth.tokens[].scopes')
  readonly scopes!: readonly string[];

  @OptionalGroup(RateSettings)
  readonly rate?: RateSettings | undefined;
}

export class JwtSettings {
  /** A file with the issuer's JSON Web Key Set. Give either this or `jwksUrl`. */
  @OptionalChecked('mmmq.auth.jwt.jwks-file')
  readonly jwksFile?: string | undefined;

  /** The URL of the issuer's JSON Web Key Set. Give either this or `jwksFile`. */
  @OptionalChecked('mmmq.auth.jwt.jwks-url')
  readonly jwksUrl?: string | undefined;

  /** The required `iss` claim. */
  @Checked('mmmq.auth.jwt.issuer')
  readonly issuer!: string;

  /** The required `aud` claim. It may be omitted if `clientIds` is set. */
  @OptionalChecked('mmmq.auth.jwt.audience')
  readonly audience?: string | undefined;

  /** The `client_id` claim must be one of these. The access tokens of Amazon Cognito have it in place of `aud`. */
  @OptionalChecked('mmmq.auth.jwt.client-ids')
  readonly clientIds?: readonly string[] | undefined;

  /** The claims that hold scopes, such as `roles` for Microsoft Entra ID. Default `scope` and `scp`. */
  @OptionalChecked('mmmq.auth.jwt.scope-claims')
  readonly scopeClaims?: readonly string[] | undefined;

  /** Only scopes that start with this text count, and it is removed from them. Default none. */
  @OptionalChecked('mmmq.auth.jwt.scope-prefix')
  readonly scopePrefix?: string | undefined;

  /** Limits the publishes of each subject separately. */
  @OptionalGroup(RateSettings)
  readonly rate?: RateSettings | undefined;
}

/** Authentication is on if there is a token or `jwt`. */
export class AuthSettings {
  /** The bearer tokens that are accepted. */
  @Groups(TokenSettings)
  readonly tokens: readonly TokenSettings[] = [];

  /** Accepts the JSON Web Tokens of an identity provider. */
  @OptionalGroup(JwtSettings)
  readonly jwt?: JwtSettings | undefined;
}

export class MetricsSettings {
  /** Patterns of the topics that get their own `topic` label. Default none. */
  @Checked('mmmq.metrics.topics')
  readonly topics: readonly string[] = [];
}

/** The settings of the admin API, authentication and metrics. */
export class OperationsSettings {
  @Group(AdminSettings)
  readonly admin: AdminSettings = new AdminSettings();

  @Group(AuthSettings)
  readonly auth: AuthSettings = new AuthSettings();

  @Group(MetricsSettings)
  readonly metrics: MetricsSettings = new MetricsSettings();
}
