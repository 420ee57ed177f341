/**
 * How often harmless messages are refused as `raw` because they could pass for another format.
 * The inputs are seeded, so the counts are the same on every machine.
 *
 *     npm run bench -- false-refusals
 * @module
 */
import { createCipheriv } from 'node:crypto';
import { HEAD_BYTES, sniffFormats } from '../src/formats/sniffing.ts';

const keystream = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16));
const random = (size: number): Buffer => keystream.update(Buffer.alloc(size));
const below = (limit: number): number => random(4).readUInt32BE() % limit;
const pick = (from: readonly string[]): string => from[below(from.length)] ?? '';
const repeat = (most: number, make: () => string): string[] =>
  Array.from({ length: 1 + below(most) }, make);

const WORDS = (
  'the a of to and is release version example every key host update server event Ed25519 alg ' +
  'Friday eye export year 1.2.3 v2.0 e.g. über naïve 更新 (see below) "quoted" #12 / - fixes.'
).split(' ');
const ENDINGS = ['tar.gz', 'exe', 'deb', 'zip', 'iso', 'efi', 'json', 'txt'];
const fileName = (): string =>
  `${pick(WORDS)}-${below(20)}.${pick([`${below(9)}.`, ''])}${pick(ENDINGS)}`;
const sentence = (): string => `${repeat(15, () => pick(WORDS)).join(' ')}.`;
const checksum = (): string => `${random(32).toString('hex')}  ${fileName()}\n`;
const manifest = (): string =>
  JSON.stringify({ name: fileName(), notes: sentence(), hash: random(32).toString('base64') });

function report(name: string, count: number, make: () => Buffer | string, size?: number): void {
  let [refused, undecided] = [0, 0];
  for (let i = 0; i < count; i++) {
    const head = Buffer.from(make());
    const found = sniffFormats(head, size ?? head.length);
    if (found.resembles.length > 0) refused++;
    else if (found.undecided.length > 0) undecided++;
  }
  const rest = size === undefined ? '' : `, ${undecided} more by keys that allow jws or x509`;
  process.stdout.write(`${name}: ${refused} of ${count} refused${rest}\n`);
}

report('32 random bytes', 1_000_000, () => random(32));
report('1 KiB of random bytes', 100_000, () => random(1_024));
report('checksum files', 100_000, () => repeat(8, checksum).join(''));
report('JSON documents', 100_000, manifest);
report('text', 100_000, () => repeat(8, sentence).join(' '));
report('2 MiB of random bytes', 10_000, () => random(HEAD_BYTES), 2 << 20);
