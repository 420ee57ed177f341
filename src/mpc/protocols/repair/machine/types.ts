/**
 * State and effects of a share repair, as one participant sees it. suites/repairing.ts has the
 * scheme.
 *
 * | participant | phase     | waits for                 | then                                 |
 * | ----------- | --------- | ------------------------- | ------------------------------------ |
 * | helper      | deltas    | the deltas of all others  | send a sigma -> finishing            |
 * | receiver    | sigmas    | the sigmas of all helpers | check and store the share -> storing |
 * | receiver    | storing   | `stored share`            | send Done to all -> over             |
 * | helper      | finishing | the receiver's Done       | -> over                              |
 * | proposer    | finishing | the receiver's Done       | -> over, if it is neither of the two |
 *
 * The receiver is the party that lost its share. Deltas go from helper to helper and sigmas to the
 * receiver, each on a direct stream and to nobody else, because all deltas of one helper add up to
 * its share. The session has one deadline. A participant that gives up sends the reason to all
 * (Refusal), and the session ends for all. It does not survive a restart; it is requested again.
 *
 * Each delta names the link of its share, and a helper sends no sigma if another helper uses another
 * link. Two links of one epoch share the same secret, so a sum of parts from both would tell the
 * receiver the difference of their polynomials, and from a threshold of 3 on, the key.
 *
 * A part that is not a valid scalar makes its author a culprit, with the signed message as proof.
 * If the parts are valid but do not add up to the share, nobody is blamed, because any helper may
 * have lied.
 * @module
 */
import type { PeerId } from '../../../../base/brands.ts';
import type { Suite } from '../../../suites/types.ts';
import type {
  CommonEffect,
  Failure,
  KeyInfo,
  KeyShare,
  MachineDeps,
  RepairProposal,
  SignedProposal,
} from '../../../types.ts';
import type { OpenedMessage } from './messages.ts';

export type RepairPhase = 'deltas' | 'sigmas' | 'storing' | 'finishing' | 'over';

/** Dependencies of the machine. `suite` is the one of the key. */
export interface RepairDeps extends MachineDeps {
  readonly suite: Suite;
}

/** The data that a session begins with. */
export interface RepairStart {
  readonly sealed: SignedProposal<RepairProposal>;
  readonly key: KeyInfo;
  /** A helper's own share. Its bytes are wiped as soon as the deltas are computed. */
  readonly share?: KeyShare;
  /** Helpers that get a delta without its link, because version 0.1 rejects that field. */
  readonly oldHelpers?: readonly PeerId[];
}

export type RepairOutcome = { readonly state: 'completed' } | Failure;

export type RepairEffect =
  | CommonEffect
  /** Write, sync, read back and check; then answer `stored`. That answer wipes the bytes. */
  | { readonly type: 'store'; readonly name: 'share'; readonly share: KeyShare }
  | { readonly type: 'done'; readonly outcome: RepairOutcome };

/** One participant's state. Map keys are helper indices. It holds secrets: never print it. */
export interface RepairState {
  readonly start: RepairStart;
  readonly phase: RepairPhase;
  /** This node's index in the key; 0 for a proposer that holds no share. */
  readonly index: number;
  /** The part that this helper keeps for itself. */
  readonly own: Uint8Array | undefined;
  readonly deltas: ReadonlyMap<number, OpenedMessage<'delta'>>;
  readonly sigmas: ReadonlyMap<number, OpenedMessage<'sigma'>>;
  /** The rebuilt share, kept only until the answer to `store share`. */
  readonly rebuilt: KeyShare | undefined;
  readonly culprits: readonly PeerId[];
  readonly ended: RepairOutcome | undefined;
}
