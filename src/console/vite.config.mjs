/** uPlot throws on import if the browser's language is not a valid tag, such as `en-US@posix` on a bare Linux. */
const uPlotInEnglish = {
  name: 'uplot-in-english',
  transform: (code, id) => (id.endsWith('uPlot.esm.js') ? code.replace('nav.language', "'en-US'") : null),
};

export default {
  plugins: [uPlotInEnglish],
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
