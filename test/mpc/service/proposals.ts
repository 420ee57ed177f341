/** Builds signing proposals of either version by hand, as a modified host could. */
import { sha256 } from '../../../src/base/bytes.ts';
import { writeItems } from '../../../src/mpc/protocols/sign/details.ts';
import { requestIdOf } from '../../../src/mpc/request-id.ts';
import type { ProposeBody } from '../../../src/mpc/runtime/wire.ts';
import type { SignProposal } from '../../../src/mpc/types.ts';

export const VERSIONS = [1, 2] as const;
export type Version = (typeof VERSIONS)[number];

const origin = { by: 'owner', remainingMs: 10_000 };
const { details } = writeItems([{ message: null, origin }]);

/** Returns a proposal for one message. */
export function proposalFor(
  version: Version,
  fields: Omit<SignProposal, 'v' | 'items'>,
  message: Uint8Array,
): SignProposal {
  const item = { messageHash: sha256(message) };
  if (version === 2) return { ...fields, v: 2, items: [item], detailsHash: sha256(details) };
  const flat = { ...fields, ...item, v: 1 };
  return { ...flat, requestId: requestIdOf(flat) } as unknown as SignProposal;
}

/** Returns the fields that carry that proposal's message in its frame. */
export const carrying = (
  version: Version,
  message: Uint8Array | null,
): Pick<ProposeBody, 'message' | 'messages' | 'details'> =>
  version === 1 ? { message } : { message: null, messages: message ? [message] : [], details };
