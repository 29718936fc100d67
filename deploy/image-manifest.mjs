// Prints the package.json of the image: the packed mmmq, its required peers and the engines' clients, at the tested
// versions.
import { readFileSync } from 'node:fs';

const { version, devDependencies, peerDependencies, peerDependenciesMeta } = JSON.parse(readFileSync('package.json'));
const required = Object.keys(peerDependencies).filter((name) => !peerDependenciesMeta[name]?.optional);
const peers = [...required, 'pg', '@platformatic/kafka'];
const dependencies = {
  mmmq: `file:mmmq-${version}.tgz`,
  ...Object.fromEntries(peers.map((name) => [name, devDependencies[name]])),
};
console.log(JSON.stringify({ private: true, dependencies }, undefined, 2));
