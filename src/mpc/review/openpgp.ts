/**
 * Shows an OpenPGP signing request to the approver: the signed content and every hashed
 * subpacket (RFC 9580 §5.2.3.7).
 * @module
 */

import { toHex } from '../../base/bytes.ts';
import { counted } from '../../base/counted.ts';
import { quoted } from '../../base/escape.ts';
import { SshReader } from '../../base/ssh-wire.ts';
import { decode, OPENPGP_TYPE } from '../../formats/openpgp.ts';
import { SUBPACKET } from '../../formats/openpgp-numbers.ts';
import type { MessageInput, ParsedMessage } from '../../formats/types.ts';
import { contentRows, type Detail, hexText, listRow, row, timeText } from './detail.ts';

const CRITICAL = 0x80;
const NAMES: ReadonlyMap<number, string> = new Map([
  [SUBPACKET.created, 'created'],
  [SUBPACKET.expires, 'signature expires after'],
  [SUBPACKET.keyExpires, 'key expires after'],
  [SUBPACKET.keyId, 'issuer key ID'],
  [SUBPACKET.keyFlags, 'key flags'],
  [SUBPACKET.embedded, 'embedded signature'],
  [SUBPACKET.issuer, 'issuer fingerprint'],
  [5, 'trust signature'],
  [12, 'revocation key'],
  [20, 'notation'],
]);

function valueText(type: number, body: Uint8Array): string {
  if (body.length !== 4) return hexText(body);
  const seconds = new SshReader(body).u32();
  if (type === SUBPACKET.created) return timeText(seconds * 1_000);
  if (type !== SUBPACKET.expires && type !== SUBPACKET.keyExpires) return hexText(body);
  return seconds === 0 ? '(never)' : counted(seconds, 'second');
}

/**
 * Formats each subpacket as a line. Unlike the parser used for verification, this keeps duplicate
 * and unknown subpackets, in their order.
 */
function subpacketLines(area: Uint8Array): readonly string[] {
  const reader = new SshReader(area);
  const lines: string[] = [];
  while (reader.remaining > 0) {
    const rest = area.subarray(area.length - reader.remaining);
    let size = reader.u8();
    if (size === 255) size = reader.u32();
    else if (size >= 192) size = (size - 192) * 256 + reader.u8() + 192;
    if (size === 0 || size > reader.remaining) return [...lines, `malformed ${hexText(rest)}`];
    const tag = reader.u8();
    const type = tag & ~CRITICAL;
    const name = `${NAMES.get(type) ?? `type ${type}`}${tag & CRITICAL ? ' (critical)' : ''}`;
    lines.push(`${name}: ${valueText(type, reader.raw(size - 1))}`);
  }
  return lines;
}

/** Shows the content of a certification, which is a public key packet followed by a user ID. */
function userIdRows(content: Uint8Array, isOwn: boolean): readonly Detail[] {
  const reader = new SshReader(content);
  reader.u8();
  const key = reader.raw(reader.u8() * 256 + reader.u8());
  reader.u8();
  return [
    row('user ID', quoted(reader.text())),
    row('certified key', isOwn ? 'this key' : `NOT this key ${hexText(key)}`),
    row('key created', timeText(new SshReader(key.subarray(1)).u32() * 1_000)),
  ];
}

/**
 * Returns the rows for a request. The message to sign is only a digest, so the rows come from
 * `preimage`, the hashed data that the requester sent along. The message parser has already checked
 * that data against the digest.
 */
export function openPgpDetails(
  { preimage }: MessageInput,
  { fields: { kind, userId } }: ParsedMessage,
): readonly Detail[] | undefined {
  const signature = preimage && decode(preimage);
  if (signature === undefined) return undefined;
  const { type, subpackets, content } = signature;
  // Text signatures always cover CR LF line endings, so convert them back for display.
  const text = Buffer.from(content).toString('latin1');
  const file =
    type === OPENPGP_TYPE.text ? Buffer.from(text.replaceAll('\r\n', '\n'), 'latin1') : content;
  return [
    row('signature type', `0x${toHex(Uint8Array.of(type))} (${kind})`),
    listRow('subpackets', subpacketLines(subpackets)),
    ...(userId === undefined ? contentRows(file) : userIdRows(content, kind === 'own-user-id')),
  ];
}
