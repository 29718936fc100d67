// Part of the CommonJS build: imports a package that exists only as an ES module.
const { runInThisContext } = require('node:vm');

exports.importEsm = async function importEsm(name) {
  try {
    return await import(name);
  } catch (error) {
    if (error?.code !== 'ERR_VM_DYNAMIC_IMPORT_CALLBACK_MISSING_FLAG') throw error;
    // Without --experimental-vm-modules, Jest can load no ES module. Node's own `require` can.
    return runInThisContext('process').getBuiltinModule('node:module').createRequire(__filename)(name);
  }
};
