// The command is written in TypeScript, as are the tools that it uses, so the hooks come first.
import './register.mjs';

await import('./compare.js');
