import assert from 'node:assert/strict';
import { descriptor } from './outbox.mjs';
import { importDist, listen, startApplication, writeJson } from './release.mjs';

const BINARY_SCHEMAS = {
  AVRO: JSON.stringify({
    type: 'record',
    name: 'Noted',
    namespace: 'shop',
    fields: [{ name: 'note', type: 'string' }],
  }),
  PROTOBUF: 'syntax = "proto3";\npackage shop;\nmessage Noted {\nstring note = 1;\n}\n',
  JSON: undefined,
};

/** Encodes an event as envelope 2 in each encoding, and records the requests to the registry at SCHEMA_REGISTRY_URL. */
export async function writeFrames() {
  const { ContractCatalogue, defineContract, EventEncoder } = await importDist('contracts/index.js');
  const { registerSchemas } = await importDist('contracts/registry/index.js');
  const registry = process.env.SCHEMA_REGISTRY_URL;
  const exchanges = [];
  const proxy = await listen(async ({ method, url: path, headers }, request, response) => {
    const options = { method, headers: { 'content-type': headers['content-type'] }, body: request || undefined };
    const reply = await fetch(registry + path, options);
    exchanges.push({ method, path, request, response: await reply.text() });
    response.writeHead(reply.status).end(exchanges.at(-1).response);
  });
  const events = [];
  for (const [encoding, binarySchema] of Object.entries(BINARY_SCHEMAS)) {
    const topic = `notes-${encoding.toLowerCase()}`;
    const plain = descriptor('order.noted', 'notes', 'AGGREGATE');
    const contract = { ...plain, encoding, versions: [{ ...plain.versions[0], binarySchema }] };
    const problems = [];
    await registerSchemas({ url: registry }, [defineContract(contract)], () => topic, problems);
    assert.deepEqual(problems, []);
    const options = {
      tenancy: 'ACTIVE',
      bindings: [{ logicalDestination: 'notes', topic, maximumEnvelopeBytes: 65_536 }],
    };
    const catalogue = await ContractCatalogue.compile({
      ...options,
      produces: [defineContract(contract)],
      registry: { url: proxy },
    });
    const draft = {
      contractId: contract.contractId,
      eventId: 'event-1',
      occurredAt: '2025-06-01T00:00:00.123Z',
      aggregate: { type: 'order', id: '42', sequence: Number.MAX_SAFE_INTEGER, eventIndex: 1 },
      correlationId: 'correlation-1',
      causationId: 'cause-1',
      tenantId: 'acme',
      payload: { note: 'é 🚚' },
    };
    const event = new EventEncoder(catalogue).encode(draft);
    const { json } = await catalogue.registry.decode(event.envelope);
    const stored = { ...event, envelope: event.envelope.toString('base64') };
    events.push({ encoding, contract, options, draft, event: stored, document: JSON.parse(json) });
  }
  writeJson('frames.json', { events, exchanges });
}

/** Stages an object. The store is the public interface `ObjectStore`, so its calls are what any store has received. */
export async function writeClaim() {
  const { ClaimCheck, ClaimCheckModule } = await importDist('claim-check/index.js');
  const objects = {};
  const store = {
    put: async (key, bytes) => Boolean((objects[key] = Buffer.from(bytes).toString('base64'))),
    get: async () => undefined,
    list: async () => ({ objects: [], next: undefined }),
    delete: async () => undefined,
  };
  const [retainMs, text] = [30 * 86_400_000, 'a large payload: é 🚚'];
  const app = await startApplication([ClaimCheckModule.forRoot({ store, retainMs })]);
  const claims = [];
  for (const context of [{}, { tenantId: 'acme' }])
    claims.push({ context, claim: await app.get(ClaimCheck).stage(Buffer.from(text), context) });
  await app.close();
  writeJson('claim.json', { text, retainMs, claims, objects });
}
