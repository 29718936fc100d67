export default { test: { root: './', include: ['dist/*.test.js'], alias: { '@jest/globals': '/vitest.globals.mjs' } } };
