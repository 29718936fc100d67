import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it } from '@jest/globals';
import { openLines, readInput } from './input.js';
import type { Shell } from './shell.js';

const TEXT = '{"name":"José 한 😀"}\n';
const marked = (): Buffer => Buffer.from(`\ufeff${TEXT}`, 'utf16le');

/** Yields single bytes, so that every character is split. */
function shellWith(file: Buffer): Shell {
  const chunks = (): Readable => Readable.from(Array.from(file, (byte) => Buffer.of(byte)));
  return { open: async () => ({ chunks: chunks(), bytes: file.length }) } as unknown as Shell;
}

describe("the CLI's input", () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE', marked()],
    ['UTF-16BE', marked().swap16()],
  ])('is decoded from %s', async (_encoding, file) => {
    expect(String(await readInput(shellWith(file), 'file'))).toBe(TEXT);
    expect(String(await buffer((await openLines(shellWith(file), 'file')).chunks))).toBe(TEXT);
  });

  it.each([
    ['Latin-1 after lines of ASCII', Buffer.from('1\n2\n"José"\n', 'latin1')],
    ['UTF-16 without a mark', Buffer.from('plain\ntext\n', 'utf16le')],
    ['UTF-32', Buffer.from('fffe000031000000', 'hex')],
    ['truncated UTF-16', marked().subarray(0, -1)],
  ])('is rejected before its first line is used if it is %s', async (_encoding, file) => {
    await expect(readInput(shellWith(file), 'file')).rejects.toThrow('cannot read file: it is not UTF-8');
    await expect(openLines(shellWith(file), 'file')).rejects.toThrow('cannot read file: it is not UTF-8');
  });
});
