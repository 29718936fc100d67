// Prints the package.json of the image: the packed mmmq, and its required peers at the versions that it is tested with.
import { readFileSync } from 'node:fs';

const { version, devDependencies, peerDependencies, peerDependenciesMeta } = JSON.parse(readFileSync('package.json'));
const peers = Object.keys(peerDependencies).filter((name) => !peerDependenciesMeta[name]?.optional);
const dependencies = {
  mmmq: `file:mmmq-${version}.tgz`,
  ...Object.fromEntries(peers.map((name) => [name, devDependencies[name]])),
};
console.log(JSON.stringify({ private: true, dependencies }, undefined, 2));
