/*
 * The only code that knows where it runs from. It is CommonJS in every build, because an ES module can import that,
 * while `import.meta` is a syntax error in the CommonJS build and empty in a CommonJS bundle.
 */
import fs = require('node:fs');
import nodeModule = require('node:module');
import path = require('node:path');

/**
 * In a bundle this is the bundle's folder. An ES module bundle has no `__dirname`, and Turbopack makes one up, so it is
 * then the program's folder.
 */
export const directory: string =
  typeof __dirname === 'string' && fs.existsSync(__dirname)
    ? __dirname
    : path.dirname(path.resolve(process.argv[1] ?? '_'));

/** Called from here, because webpack rewrites a `createRequire` that an ES module imports. */
export function requireFrom(file: string): NodeJS.Require {
  return nodeModule.createRequire(file);
}

/** Bundlers include a package that is required by name. Inside `try`, they accept that it is not installed. */
export function requirePg(onMissing: (error: unknown) => never): unknown {
  try {
    return require('pg');
  } catch (error) {
    return onMissing(error);
  }
}

/*
 * Packages that few applications use, and that synchronous code needs. Call these from a constructor or from validation,
 * so that the package is loaded before the first message.
 */

/**
 * The entry point of undici sets the global dispatcher, which belongs to the application. It would replace a proxy that
 * undici 6 has set, and undici 6 and 7 cannot compose it. These files set nothing. Their paths are not public, so the
 * dependency needs its exact version. Their dispatchers have `dispatch`, but not `request`.
 */
export function requireUndici(): Pick<
  typeof import('undici'),
  'Client' | 'Pool' | 'buildConnector' | 'errors' | 'util'
> {
  return {
    Client: require('undici/lib/dispatcher/client.js'),
    Pool: require('undici/lib/dispatcher/pool.js'),
    buildConnector: require('undici/lib/core/connect.js'),
    errors: require('undici/lib/core/errors.js'),
    util: require('undici/lib/core/util.js'),
  };
}

/** The caller names the type, because the package declares different classes for `import` and `require`. */
export function requireCroner(): unknown {
  return require('croner');
}

/**
 * Never called. Next.js and Vercel copy a file into a deployment only if the code names it like this, and the thread of
 * a shared job directory is loaded by path.
 */
export function filesToTrace(): string[] {
  return [
    path.join(__dirname, '../../../jobs/queues/connection/owner-thread.program.cjs'),
    path.join(__dirname, '../../../../package.json'),
  ];
}
