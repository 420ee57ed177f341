/** A fast, deterministic stand-in for X.509: JSON, followed by its hash as the signature. */
import { equalBytes, sha256 } from '../../src/base/bytes.ts';
import type { CaFormat, Leaf } from '../../src/ca/types.ts';

const json = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value));
const parse = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString());
const attach = (message: Uint8Array, signature: Uint8Array) =>
  new Uint8Array(Buffer.concat([message, signature]));

function detach(signed: Uint8Array): Uint8Array | undefined {
  const message = signed.subarray(0, -32);
  return equalBytes(toySign(message), signed.subarray(-32)) ? message : undefined;
}

export const toySign = (message: Uint8Array): Uint8Array => sha256(message);
export const toySigned = (message: Uint8Array): Uint8Array => attach(message, toySign(message));

/** The default padding gives about the size of a P-256 certificate. */
export const toyLeaf = (leaf: Leaf, padding = 350): Uint8Array =>
  json({ leaf, padding: 'x'.repeat(padding) });

export const TOY_FORMAT: CaFormat = {
  isSerial: (text) => /^[1-9a-f][0-9a-f]*$/.test(text),
  readLeaf: (message) => parse(message).leaf,
  leafProblem: (message) => (parse(message).leaf.subject === 'bad' ? 'bad subject' : undefined),
  encodeCertificate: attach,
  verifyCertificate: detach,
  listMessage: ({ number, from, until, entries }) =>
    json({ number: `${number}`, from, until, entries: [...entries] }),
  encodeList: (list, signature) => attach(TOY_FORMAT.listMessage(list), signature),
  verifyList(list) {
    const message = detach(list);
    const { from, entries } = message ? parse(message) : ({} as never);
    return message && entries && { message, from, entries: new Map(entries) };
  },
};
