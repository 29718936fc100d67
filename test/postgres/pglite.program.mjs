// The server of `prisma dev`. All its connections share one session.
import { PGlite } from '@electric-sql/pglite';
import { PGLiteSocketServer } from '@electric-sql/pglite-socket';

const server = new PGLiteSocketServer({ db: await PGlite.create(), host: '127.0.0.1', port: 0, maxConnections: 100 });
await server.start();
process.on('disconnect', () => process.exit());
process.send(`postgresql://postgres@${server.getServerConn()}/postgres`);
