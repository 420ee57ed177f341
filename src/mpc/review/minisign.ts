/**
 * Shows a minisign request to the approver. A minisign file needs two signatures: one
 * over the file's hash, and one over that signature and a trusted comment.
 * @module
 */
import { toHex } from '../../base/bytes.ts';
import { escapeText } from '../../base/escape.ts';
import { minisignHash, SIGNATURE_BYTES } from '../../formats/minisign.ts';
import type { MessageInput, ParsedMessage } from '../../formats/types.ts';
import { ed25519Suite } from '../../threshold/suites/ed25519.ts';
import { type Detail, preimageRows, row } from './detail.ts';

export function minisignDetails(
  { message, preimage, groupKey }: MessageInput,
  { fields }: ParsedMessage,
): readonly Detail[] | undefined {
  if (fields.kind === 'file') {
    const isVerified = fields.shown === true;
    const step = isVerified
      ? 'minisign 1 of 2: the file (the trusted comment requires a second approval)'
      : 'minisign 1 of 2, or any other 64-byte value such as an OpenPGP hash';
    return [
      row('step', step),
      row('BLAKE2b-512', toHex(message)),
      ...preimageRows(preimage, isVerified, 'b2sum'),
    ];
  }
  if (preimage === undefined) return undefined;
  // This is the second request, and the message parser has already verified the first signature in
  // it. `preimage` is the data that the requester sent along: either the file or its hash.
  const hash = minisignHash(preimage);
  const isFile = ed25519Suite.verify(groupKey, hash, message.subarray(0, SIGNATURE_BYTES));
  const comment = Buffer.from(message.subarray(SIGNATURE_BYTES)).toString();
  return [
    row('step', 'minisign 2 of 2: the trusted comment for a file that this key has signed'),
    row('trusted comment', `| ${escapeText(comment)}`),
    row(
      'note',
      'the comment comes from the requester; file names and timestamps in it are not verified',
    ),
    row('BLAKE2b-512', toHex(isFile ? hash : preimage)),
    ...preimageRows(isFile ? preimage : undefined, true, 'b2sum'),
  ];
}
