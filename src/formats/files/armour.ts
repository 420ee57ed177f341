/**
 * ASCII armour: base64 between BEGIN and END lines, as used by PEM, OpenSSH and OpenPGP.
 * @module
 */
import { encodingOf } from '../../base/file-text.ts';

/**
 * Returns a file that may be binary or armoured with one character per byte (Latin-1), because
 * comments and signed texts may be in any encoding and must keep their bytes. UTF-16 is converted to
 * UTF-8 first, and a byte order mark is removed.
 */
export function armourText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes);
  const narrow =
    encoding === 'utf-8' ? bytes : Buffer.from(new TextDecoder(encoding).decode(bytes));
  return Buffer.from(narrow)
    .toString('latin1')
    .replace(/^\xef\xbb\xbf/, '');
}

/** Removes indentation, a trailing CR, and the byte order mark of an appended file. */
export const unindented = (line: string): string =>
  line.replace(/^(?:\xef\xbb\xbf)?[ \t]*/, '').replace(/\r$/, '');

/** Decodes canonical base64, ignoring whitespace. Returns undefined for anything else. */
export function fromBase64(text: string): Uint8Array | undefined {
  const packed = text.replace(/[ \t\r\n]/g, '');
  const bytes = Buffer.from(packed, 'base64');
  // Node's decoder silently skips invalid characters, so check by re-encoding.
  return bytes.toString('base64') === packed ? new Uint8Array(bytes) : undefined;
}

/** Encodes as base64 in lines of `width` characters, each ending in a newline. */
export const base64Lines = (bytes: Uint8Array, width: number): string =>
  bytes.toBase64().replace(new RegExp(`.{1,${width}}`, 'g'), '$&\n');

/** The CRC-24 of OpenPGP armour, in base64 (RFC 9580 §6.1.1). */
export function armourChecksum(bytes: Uint8Array): string {
  let crc = 0xb704ce;
  for (const byte of bytes) {
    crc ^= byte << 16;
    for (let i = 0; i < 8; i++) crc = (crc << 1) ^ (crc & 0x800000 ? 0x1864cfb : 0);
  }
  return Uint8Array.of(crc >> 16, crc >> 8, crc).toBase64();
}

export interface Block {
  readonly label: string;
  /** Undefined if the BEGIN line, END line or data is missing, or the base64 or checksum is bad. */
  readonly bytes: Uint8Array | undefined;
}

export interface Armoured {
  readonly blocks: readonly Block[];
  /** The text around the blocks. */
  readonly outside: string;
}

/** Finds all armoured blocks in a text, including indented ones. */
export function readArmour(text: string): Armoured {
  const blocks: Block[] = [];
  const outside: string[] = [];
  let open: string | undefined;
  let from = 0;
  for (const marker of text.matchAll(/-----(BEGIN|END) ([A-Z\d ]{1,40})-----/g)) {
    const [matched, edge, label = ''] = marker;
    const before = text.slice(from, marker.index);
    from = marker.index + matched.length;
    if (open === undefined) outside.push(before);
    const isClosed = edge === 'END' && label === open;
    if (open !== undefined)
      blocks.push({ label: open, bytes: isClosed ? decode(before) : undefined });
    if (edge === 'END' && !isClosed) blocks.push({ label, bytes: undefined });
    open = edge === 'BEGIN' ? label : undefined;
  }
  if (open === undefined) outside.push(text.slice(from));
  else blocks.push({ label: open, bytes: undefined });
  return { blocks, outside: outside.join('\n') };
}

function decode(body: string): Uint8Array | undefined {
  const lines = body.split('\n').map((line) => line.replace(/\s/g, ''));
  // Skip the headers. Only header lines contain a colon.
  const start = lines.findIndex((line) => line !== '' && !line.includes(':'));
  // A block that lost its line breaks looks like one long header. Treat it as damaged rather than
  // empty, because ignoring it could hide an OpenPGP key revocation.
  if (start < 0) return undefined;
  const packed = lines.slice(start).join('');
  if (packed.at(-5) !== '=') return fromBase64(packed);
  const bytes = fromBase64(packed.slice(0, -5));
  return bytes && armourChecksum(bytes) === packed.slice(-4) ? bytes : undefined;
}
