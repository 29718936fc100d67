import { generateKeyPairSync, sign } from 'node:crypto';

const [SEQUENCE, SET, BIT_STRING, OCTET_STRING] = [0x30, 0x31, 0x03, 0x04];
const hex = (digits: string): Buffer => Buffer.from(digits, 'hex');

function der(tag: number, ...parts: Buffer[]): Buffer {
  const body = Buffer.concat(parts);
  const { length } = body;
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
  return Buffer.concat([Buffer.from([tag, ...size]), body]);
}

/** A self-signed certificate for 127.0.0.1 and its key, in PEM. Built by hand, so that the tests need no openssl. */
export function selfSigned(commonName: string): { readonly cert: string; readonly key: string } {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const ecdsaWithSha256 = der(SEQUENCE, hex('06082a8648ce3d040302'));
  const name = der(SEQUENCE, der(SET, der(SEQUENCE, hex('0603550403'), der(0x0c, Buffer.from(commonName)))));
  const validity = der(SEQUENCE, ...['200101000000Z', '491231000000Z'].map((time) => der(0x17, Buffer.from(time))));
  const altName = der(SEQUENCE, hex('0603551d11'), der(OCTET_STRING, der(SEQUENCE, hex('87047f000001'))));
  const versionAndSerial = hex('a003020102020101');
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const signed = der(
    SEQUENCE,
    versionAndSerial,
    ecdsaWithSha256,
    name,
    validity,
    name,
    spki,
    der(0xa3, der(SEQUENCE, altName)),
  );
  const certificate = der(
    SEQUENCE,
    signed,
    ecdsaWithSha256,
    der(BIT_STRING, hex('00'), sign('sha256', signed, privateKey)),
  );
  const lines = certificate.toString('base64').replace(/.{1,64}/g, '$&\n');
  return {
    cert: `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`,
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}
