/**
 * State proofs: the share proofs that back consents and confirmations (confirmation.ts) of a
 * protected key. A holder signs a link and a configuration hash with its share of that link.
 *
 * The verifying shares of every valid link interpolate to the public key, so a threshold of proofs
 * under one link can only come from hosts that share the private key. That holds even for a link
 * that the verifier has never seen. The proofs of the latest state are therefore enough to catch
 * up, and the history before it needs none.
 * @module
 */
import { z } from 'zod';
import { equalBytes, taggedHash } from '../../base/bytes.ts';
import { field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Random } from '../../base/ports.ts';
import { messageCodec } from '../../base/rpc.ts';
import { SUITE_TABLE, suiteOf } from '../../threshold/suites/index.ts';
import type { KeyShare } from '../../threshold/types.ts';
import { CLOCK_TOLERANCE_MS } from './consents.ts';
import {
  configHash,
  currentLink,
  type HistoryDeps,
  hasPassed,
  type KeyHistory,
} from './history.ts';
import type { VerifiedLink } from './link.ts';

/** The number of changes to one key that a holder can support at the same time. */
export const MAX_APPROVALS = 11;
const PROOFS_PER_HOLDER = MAX_APPROVALS + 1;
/** The number of sessions for which a host remembers the configuration that it signed. */
export const MAX_SIGNED = 64;
const PACKED_BYTES = 49_152;

/** A holder's support for a configuration. */
export interface Support {
  readonly config: string;
  /** When a consent expires. Null for a confirmation. */
  readonly untilMs: number | null;
}

export interface StateProof extends Support {
  /** The hash of the link. */
  readonly link: Uint8Array;
  readonly index: number;
  readonly proof: Uint8Array;
}

const hash = field.hash<string>();
const proofList: z.ZodType<readonly StateProof[]> = z
  .array(
    wireObject({
      link: field.bytes(32),
      index: z.int().min(1).max(LIMITS.parties),
      config: hash,
      untilMs: field.uint.nullable(),
      proof: field.bytesUpTo(128),
    }),
  )
  .max(PROOFS_PER_HOLDER * LIMITS.parties);

/** Messages carry the list as one byte string, because their number of items is limited. */
export const packedProofs: z.ZodType<Uint8Array> = field.bytesUpTo(PACKED_BYTES);
export const proofsCodec = messageCodec('state proofs', proofList, PACKED_BYTES);

/**
 * A host's stored evidence about one protected key. It records its own decisions here, because a
 * signature by its identity does not show that it made them.
 */
export const proofRowSchema = z.object({
  /** Verified before they were stored. */
  proofs: proofList,
  /** The operator's consents, each given in the configuration `before`. */
  approvals: z.array(z.object({ before: hash, config: hash, untilMs: field.uint })).readonly(),
  /**
   * The reshares and recoveries that this host signed, with the configuration that it checked and
   * those that it may replace. A recovery can skip numbers, and must not undo a later change.
   */
  signed: z.array(z.object({ sid: hash, config: hash, replaces: z.array(hash) })).readonly(),
});
export type ProofRow = z.infer<typeof proofRowSchema>;

/** The link's hash covers the key's id. */
const digestOf = (
  { link, index, config, untilMs }: Omit<StateProof, 'proof'>,
  { clusterId }: HistoryDeps,
): Uint8Array =>
  taggedHash('bzzz/key/state-proof/1', clusterId, link, String(index), config, String(untilMs));

export function proveState(
  link: VerifiedLink,
  { config, untilMs }: Support,
  share: KeyShare,
  deps: HistoryDeps & { readonly random: Random },
): StateProof {
  const claim = { link: link.hash, index: share.index, config, untilMs };
  const suite = suiteOf(link.signed.proposal.suite, deps.suites ?? SUITE_TABLE);
  return { ...claim, proof: suite.proveShare(share, digestOf(claim, deps), deps.random) };
}

/** Selects the unexpired proofs that name a link. */
export const proofsUnder = (
  link: VerifiedLink,
  proofs: readonly StateProof[],
  nowMs: number,
): readonly StateProof[] =>
  proofs.filter(
    (one) => equalBytes(one.link, link.hash) && endOf(one) + CLOCK_TOLERANCE_MS >= nowMs,
  );

/** Verifies proofs of a link's persistent holders, and returns those before the first invalid one. */
export function verifyProofs(
  { signed: { proposal }, statement }: VerifiedLink,
  proofs: readonly StateProof[],
  deps: HistoryDeps,
): readonly StateProof[] {
  const suite = suiteOf(proposal.suite, deps.suites ?? SUITE_TABLE);
  const invalid = proofs.findIndex((one) => {
    const point = statement.verifyingShares[one.index - 1];
    if (point === undefined || proposal.parties[one.index - 1]?.role !== 'persistent') return true;
    return !suite.verifyShareProof(point, digestOf(one, deps), one.proof);
  });
  return invalid < 0 ? proofs : proofs.slice(0, invalid);
}

/** @param proofs verified under `link`. */
export const isQuorum = (link: VerifiedLink, proofs: readonly StateProof[]): boolean =>
  new Set(proofs.map(({ index }) => index)).size >= link.signed.proposal.threshold;

const endOf = ({ untilMs }: Support): number => untilMs ?? Infinity;

/** Whether a proof makes another of the same link redundant. */
export const covers = (known: StateProof, other: Support & { readonly index: number }): boolean =>
  known.index === other.index && known.config === other.config && endOf(known) >= endOf(other);

/**
 * Selects the proofs to keep: for each holder, the one for the current configuration and those of
 * its latest consents. Earlier configurations matter only until the current one is confirmed.
 * @param proofs all under the current link.
 */
export function selectProofs(
  state: KeyHistory,
  proofs: readonly StateProof[],
): readonly StateProof[] {
  const current = configHash(state);
  const confirmations = proofs.filter((one) => one.config === current && one.untilMs === null);
  const isConfirmed = isQuorum(currentLink(state), confirmations);
  const rank = ({ config, untilMs }: StateProof): number =>
    config === current ? Number.MAX_VALUE : (untilMs ?? 0);
  const selected: StateProof[] = [];
  for (const one of proofs.toSorted((a, b) => rank(b) - rank(a))) {
    const ofHolder = selected.filter(({ index }) => index === one.index);
    const isObsolete =
      ofHolder.some((kept) => covers(kept, one)) ||
      proofs.some((other) => covers(other, one) && !covers(one, other)) ||
      (isConfirmed && one.config !== current && hasPassed(state, one.config));
    if (!isObsolete && ofHolder.length < PROOFS_PER_HOLDER) selected.push(one);
  }
  return selected;
}
