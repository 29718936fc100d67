/** Imports a package as this folder resolves it. */
export const load = (name) => import(name);
