export default {
  // Relative links work under any global prefix.
  base: './',
  logLevel: 'warn',
  build: {
    outDir: '../../dist/console',
    emptyOutDir: true,
    // ConsoleController serves one flat folder.
    assetsDir: '',
    // The CSP allows no data: URL.
    assetsInlineLimit: 0,
    modulePreload: false,
    license: { fileName: 'licenses.txt' },
  },
};
