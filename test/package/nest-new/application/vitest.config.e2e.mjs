export default { test: { globals: true, root: './', include: ['**/*.e2e-spec.ts'] } };
