/**
 * Parses the header of an age v1 file (https://c2sp.org/age, "Header"). Like age, it accepts only
 * the canonical encoding, so a header that bzzz reads is also one that age reads.
 * @module
 */
import { unpaddedBase64 } from '../../frontends/age-plugin/channel.ts';
import type { Stanza } from '../../threshold/decrypt/age.ts';

export const MAGIC = 'age-encryption.org/';

interface AgeHeader {
  /** The first argument of a stanza is its type. */
  readonly stanzas: readonly { readonly args: readonly string[] }[];
  readonly x25519: readonly Stanza[];
  /** The bytes that the MAC covers. */
  readonly authenticated: Uint8Array;
  readonly mac: Uint8Array;
  /** The offset of the payload. */
  readonly length: number;
}

const COLUMNS = 64;
/** The size of the MAC, and of an X25519 stanza's share and body. */
const FIELD_BYTES = 32;
const ARGUMENT = /^[\x21-\x7e]+$/;

/** Decodes base64 that has no padding, and whose unused bits are zero. */
function decode(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text, 'base64');
  return unpaddedBase64(bytes) === text ? bytes : undefined;
}

const malformed = (what: string) => ({ defect: `its age header is malformed: ${what}` });

/**
 * @param start the first bytes of a binary age file.
 * @returns the header, the name of another version of the format, or the reason why it is invalid.
 */
export function parseAgeHeader(
  start: Uint8Array,
): AgeHeader | { readonly version: string } | { readonly defect: string } {
  const text = Buffer.from(start).toString('latin1');
  if (text.startsWith(`${MAGIC}v1\r`)) {
    return { defect: 'it is a binary age file whose line endings were converted' };
  }
  const version = text.startsWith(MAGIC)
    ? /^([\w.-]{1,16})\n/.exec(text.slice(MAGIC.length))?.[1]
    : undefined;
  if (version !== undefined && version !== 'v1') return { version };
  const footer = text.indexOf('\n---');
  const end = footer < 0 ? -1 : text.indexOf('\n', footer + 1);
  if (end < 0) return { defect: 'its age header is truncated' };
  if (version === undefined) return malformed('the version line is invalid');

  const lines = text.slice(0, footer).split('\n').slice(1).values();
  const stanzas: { args: string[] }[] = [];
  const x25519: Stanza[] = [];
  for (const line of lines) {
    const [arrow, ...args] = line.split(' ');
    if (arrow !== '->' || args.length === 0 || !args.every((one) => ARGUMENT.test(one))) {
      return malformed('the first line of a stanza is invalid');
    }
    const body = readBody(lines);
    if (body === undefined) return malformed('the body of a stanza is not canonical base64');
    stanzas.push({ args });
    if (args[0] !== 'X25519') continue;
    const share = args.length === 2 ? decode(args[1] ?? '') : undefined;
    if (share?.length !== FIELD_BYTES || body.length !== FIELD_BYTES) {
      return malformed('an X25519 stanza is invalid');
    }
    x25519.push({ share, body });
  }
  const macAt = footer + '\n---'.length;
  const mac = text[macAt] === ' ' ? decode(text.slice(macAt + 1, end)) : undefined;
  if (mac?.length !== FIELD_BYTES) return malformed('the MAC line is invalid');
  return { stanzas, x25519, authenticated: start.slice(0, macAt), mac, length: end + 1 };
}

/** A body has full lines, and then one shorter line, which may be empty. */
function readBody(lines: Iterator<string, undefined>): Uint8Array | undefined {
  let text = '';
  for (;;) {
    const { value: line } = lines.next();
    if (line === undefined || line.length > COLUMNS) return undefined;
    text += line;
    if (line.length < COLUMNS) return decode(text);
  }
}
