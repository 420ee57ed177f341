/**
 * The pure state machine that repairs a lost key share, using the repairable threshold scheme. Each
 * of `threshold` helpers splits its weighted share into random parts (deltas), one per helper. Each
 * helper sums the deltas that it receives and sends the sum (sigma) to the party that lost its
 * share, which adds up the sigmas. types.ts has the table of phases.
 *
 * Every delta and sigma goes to a single receiver and is wiped right after use, because one
 * helper's deltas together reveal its share.
 * @module
 */

import type { PeerId } from '../../../../base/brands.ts';
import { BzzzError, type ErrorShape, isBadMessage, toBzzzError } from '../../../../base/errors.ts';
import type { Step } from '../../../../base/machine-runner.ts';
import { wipe } from '../../../keys/sharefile.ts';
import type { SessionInput } from '../../../types.ts';
import {
  type OpenedMessage,
  openRepair,
  type Payloads,
  type RepairKind,
  type RepairRefusal,
  sealRepair,
  unpackRepair,
} from './messages.ts';
import type {
  RepairDeps,
  RepairEffect,
  RepairOutcome,
  RepairPhase,
  RepairStart,
  RepairState,
} from './types.ts';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

interface Draft {
  readonly deps: RepairDeps;
  readonly state: Mutable<RepairState> & {
    readonly deltas: Map<number, OpenedMessage<'delta'>>;
    readonly sigmas: Map<number, OpenedMessage<'sigma'>>;
  };
  readonly effects: RepairEffect[];
}

/** Returns the initial state. The first input must be `start`. */
export function createRepair(start: RepairStart, { self }: RepairDeps): RepairState {
  const index = start.key.parties.find(({ peerId }) => peerId === self)?.index ?? 0;
  const { helpers, lost } = start.sealed.proposal;
  const phase = helpers.includes(index) ? 'deltas' : index === lost ? 'sigmas' : 'finishing';
  return {
    start,
    phase,
    index,
    own: undefined,
    deltas: new Map(),
    sigmas: new Map(),
    rebuilt: undefined,
    culprits: [],
    ended: undefined,
  };
}

/** Processes one input. Invalid messages are ignored. */
export function stepRepair(
  state: RepairState,
  input: SessionInput,
  deps: RepairDeps,
): Step<RepairState, RepairEffect> {
  const maps = { deltas: new Map(state.deltas), sigmas: new Map(state.sigmas) };
  const draft: Draft = { deps, effects: [], state: { ...state, ...maps } };
  if (draft.state.phase !== 'over') {
    handle(draft, input);
    advance(draft);
  }
  return { state: draft.state, effects: draft.effects };
}

function handle(draft: Draft, input: SessionInput): void {
  switch (input.type) {
    case 'start':
      begin(draft);
      return;
    case 'message':
      receive(draft, input.from, input.envelope);
      return;
    case 'timer':
      onDeadline(draft);
      return;
    case 'stored':
      onStored(draft);
      return;
    case 'storeFailed':
      wipeRebuilt(draft);
      giveUp(draft, 'disk', input.error);
      return;
    case 'cancel':
      onCancel(draft, input.by, input.reason);
  }
}

function begin(draft: Draft): void {
  const { state, deps, effects } = draft;
  const { sealed, share, key, oldHelpers = [] } = state.start;
  const { helpers, lost, ttlMs } = sealed.proposal;
  effects.push({ type: 'timer', name: 'phase', ms: ttlMs });
  if (state.phase !== 'deltas') return;
  if (share === undefined)
    throw new BzzzError('INTERNAL', 'this host was to help rebuild a share, and has none itself');
  const parts = deps.suite.repairDeltas(share, helpers, lost, deps.random);
  wipe(share.signingShare);
  for (const [to, part] of parts) {
    if (to === state.index) {
      state.own = part;
      continue;
    }
    const helper = peerOf(draft, to);
    // Epoch 0 cannot have rival certificates, so its deltas need no link.
    const link = key.epoch === 0 || oldHelpers.includes(helper) ? {} : { link: key.sid };
    send(draft, [helper], 'delta', { ...head(draft), to, part, ...link });
    wipe(part);
  }
}

function receive(draft: Draft, from: PeerId, packet: Uint8Array): void {
  const { deps, state } = draft;
  const { sid } = state.start.sealed;
  try {
    const { kind, body } = unpackRepair(packet);
    if (kind === 'delta') onDelta(draft, openRepair(deps, sid, kind, body));
    else if (kind === 'sigma') onSigma(draft, openRepair(deps, sid, kind, body));
    else if (kind === 'done') onDone(draft, openRepair(deps, sid, kind, body));
    else onRefusal(draft, openRepair(deps, sid, kind, body));
  } catch (error) {
    if (!(error instanceof BzzzError) || error.code !== 'BAD_MESSAGE') throw error;
    draft.effects.push({ type: 'event', kind: 'bad-message', data: { from, why: error.message } });
  }
}

function onDelta(draft: Draft, message: OpenedMessage<'delta'>): void {
  const { state } = draft;
  const from = helperOf(draft, message.author);
  const { key } = state.start;
  // Mixing shares of rival certificates leaks nothing at threshold 2, so only then may an older
  // helper omit the link.
  const mayOmit = key.epoch === 0 || key.threshold === 2;
  const { to, part, link = mayOmit ? key.sid : undefined } = message.payload;
  if (state.phase !== 'deltas' || from === 0 || to !== state.index || from === to) return;
  if (state.deltas.has(from)) return;
  if (link !== key.sid) {
    wipe(part);
    giveUp(draft, 'mismatch', {
      code: 'SESSION_FAILED',
      message: `${message.author} has other shares of key ${key.name}, or runs version 0.2 or earlier`,
      try: `upgrade all holders, and check \`bzzz key show ${key.name}\` for conflicts`,
    });
  } else if (isScalar(draft, part)) state.deltas.set(from, message);
  else addCulprit(draft, message);
}

function onSigma(draft: Draft, message: OpenedMessage<'sigma'>): void {
  const { state } = draft;
  const from = helperOf(draft, message.author);
  if (state.phase !== 'sigmas' || from === 0 || state.sigmas.has(from)) return;
  if (isScalar(draft, message.payload.part)) state.sigmas.set(from, message);
  else addCulprit(draft, message);
}

/** Only the party that lost its share can report success. */
function onDone(draft: Draft, { author }: OpenedMessage<'done'>): void {
  if (author === receiverOf(draft)) reportEnd(draft, { state: 'completed' });
}

function onRefusal(draft: Draft, { author, payload }: OpenedMessage<'refusal'>): void {
  if (!participants(draft).includes(author)) return;
  const { reason, evidence } = payload;
  const culprit = evidence === null ? undefined : provenCulprit(draft, author, evidence);
  const error: ErrorShape = {
    code: reason === 'deadline' ? 'SESSION_EXPIRED' : 'SESSION_FAILED',
    message: `${author} ended the repair: ${reason}`,
    details: { party: author, reason },
  };
  if (culprit !== undefined) draft.state.culprits = [culprit];
  reportEnd(draft, failure(draft, reason, error));
}

/** Returns the author of the evidence if it is a helper's message with an invalid scalar. */
function provenCulprit(draft: Draft, accuser: PeerId, evidence: Uint8Array): PeerId | undefined {
  const { sid } = draft.state.start.sealed;
  for (const kind of ['delta', 'sigma'] as const) {
    try {
      const { author, payload } = openRepair(draft.deps, sid, kind, evidence);
      const isHelper = helperOf(draft, author) !== 0 && author !== accuser;
      return isHelper && !isScalar(draft, payload.part) ? author : undefined;
    } catch (error) {
      // The evidence may be a message of the other kind.
      if (!(error instanceof BzzzError) || error.code !== 'BAD_MESSAGE') throw error;
    }
  }
  return undefined;
}

function addCulprit(draft: Draft, { author, envelope }: OpenedMessage<'delta' | 'sigma'>): void {
  draft.state.culprits = [author];
  const message = `party ${author} broke the protocol: bad-part`;
  const details = { culprit: author, crime: 'bad-part' };
  draft.effects.push({ type: 'event', kind: 'culprit', data: { party: author, ...details } });
  giveUp(draft, 'bad-part', { code: 'SESSION_FAILED', message, details }, envelope);
}

/** Moves to the next phase once all messages of the current one have arrived. */
function advance(draft: Draft): void {
  const { state, deps } = draft;
  const { helpers } = state.start.sealed.proposal;
  if (state.phase === 'deltas' && state.own !== undefined) {
    if (state.deltas.size < helpers.length - 1) return;
    const parts = [...state.deltas].map(([i, { payload }]) => [i, payload.part] as const);
    const part = deps.suite.repairSigma(new Map([...parts, [state.index, state.own]]));
    wipeParts(draft);
    enterPhase(draft, 'finishing');
    send(draft, [receiverOf(draft)], 'sigma', { ...head(draft), part });
    wipe(part);
  } else if (state.phase === 'sigmas' && state.sigmas.size === helpers.length) rebuild(draft);
}

function enterPhase(draft: Draft, phase: RepairPhase): void {
  draft.state.phase = phase;
  draft.effects.push({ type: 'event', kind: 'phase', data: { phase } });
}

function rebuild(draft: Draft): void {
  const { state, deps, effects } = draft;
  const { key, sealed } = state.start;
  const sigmas = new Map([...state.sigmas].map(([i, { payload }]) => [i, payload.part]));
  try {
    const share = deps.suite.repairFinish(key, sealed.proposal.lost, sigmas);
    enterPhase(draft, 'storing');
    state.rebuilt = share;
    effects.push({ type: 'store', name: 'share', share });
  } catch (thrown) {
    const error = toBzzzError(thrown);
    if (error.code !== 'BAD_MESSAGE') throw thrown;
    giveUp(draft, 'mismatch', {
      code: 'SESSION_FAILED',
      message: 'the parts of the helpers are not the lost share',
      why: 'one of them has lied or holds another share; which one cannot be told',
    });
  }
  wipeParts(draft);
}

function onStored(draft: Draft): void {
  if (draft.state.phase !== 'storing') return;
  wipeRebuilt(draft);
  send(draft, others(draft), 'done', head(draft));
  reportEnd(draft, { state: 'completed' });
}

function onDeadline(draft: Draft): void {
  if (draft.state.phase === 'storing') return;
  const waitedFor = silent(draft);
  giveUp(draft, 'deadline', {
    code: 'SESSION_EXPIRED',
    message: `repair: ${draft.state.phase} did not end in time`,
    details: { phase: draft.state.phase, silent: waitedFor },
  });
}

function silent(draft: Draft): readonly PeerId[] {
  const { phase, deltas, sigmas, index, start } = draft.state;
  if (phase === 'finishing') return [receiverOf(draft)];
  const here = phase === 'deltas' ? deltas : sigmas;
  const { helpers } = start.sealed.proposal;
  return helpers.filter((i) => i !== index && !here.has(i)).map((i) => peerOf(draft, i));
}

function onCancel(draft: Draft, by: PeerId, reason: string): void {
  if (by !== draft.state.start.sealed.proposal.proposer && by !== draft.deps.self) return;
  giveUp(draft, 'cancelled', { code: 'CANCELLED', message: reason, details: { by } });
}

/** Ends the session and sends the reason to all participants. */
function giveUp(
  draft: Draft,
  reason: RepairRefusal,
  error: ErrorShape,
  evidence: Uint8Array | null = null,
): void {
  send(draft, others(draft), 'refusal', { ...head(draft), reason, evidence });
  reportEnd(draft, failure(draft, reason, error));
}

const failure = (draft: Draft, reason: RepairRefusal, error: ErrorShape): RepairOutcome => ({
  state: reason === 'deadline' ? 'expired' : reason === 'cancelled' ? 'cancelled' : 'failed',
  error,
  culprits: draft.state.culprits,
  silent: reason === 'deadline' ? silent(draft) : [],
});

function reportEnd(draft: Draft, outcome: RepairOutcome): void {
  const { state, effects } = draft;
  if (state.ended !== undefined) return;
  wipeParts(draft);
  wipeRebuilt(draft);
  if (state.start.share !== undefined) wipe(state.start.share.signingShare);
  state.phase = 'over';
  state.ended = outcome;
  effects.push({ type: 'clearTimer', name: 'phase' }, { type: 'done', outcome });
}

/** Wipes all deltas and sigmas. */
function wipeParts({ state }: Draft): void {
  for (const { payload } of state.deltas.values()) wipe(payload.part);
  for (const { payload } of state.sigmas.values()) wipe(payload.part);
  if (state.own !== undefined) wipe(state.own);
  state.own = undefined;
  state.deltas.clear();
  state.sigmas.clear();
}

function wipeRebuilt({ state }: Draft): void {
  if (state.rebuilt !== undefined) wipe(state.rebuilt.signingShare);
  state.rebuilt = undefined;
}

/** True if `part` is a valid scalar in the suite. */
function isScalar({ deps }: Draft, part: Uint8Array): boolean {
  try {
    wipe(deps.suite.repairSigma(new Map([[1, part]])));
    return true;
  } catch (error) {
    if (isBadMessage(error)) return false;
    throw error;
  }
}

const head = ({ state }: Draft) => ({ v: 1 as const, sid: state.start.sealed.sid });

function peerOf({ state }: Draft, index: number): PeerId {
  const party = state.start.key.parties[index - 1];
  if (party === undefined) throw new BzzzError('INTERNAL', `no party has index ${index}`);
  return party.peerId;
}

const receiverOf = (draft: Draft): PeerId => peerOf(draft, draft.state.start.sealed.proposal.lost);

/** Returns a helper's index, or 0 if the peer is not a helper. */
function helperOf({ state }: Draft, peer: PeerId): number {
  const { helpers } = state.start.sealed.proposal;
  const index = state.start.key.parties.find(({ peerId }) => peerId === peer)?.index ?? 0;
  return helpers.includes(index) ? index : 0;
}

/** Returns the helpers, the party that lost its share, and the proposer. */
function participants(draft: Draft): readonly PeerId[] {
  const { helpers, lost, proposer } = draft.state.start.sealed.proposal;
  return [...new Set([...[...helpers, lost].map((i) => peerOf(draft, i)), proposer])];
}

const others = (draft: Draft): readonly PeerId[] =>
  participants(draft).filter((peer) => peer !== draft.deps.self);

function send<K extends RepairKind>(
  draft: Draft,
  to: readonly PeerId[],
  kind: K,
  payload: Payloads[K],
): void {
  if (to.length === 0) return;
  draft.effects.push({ type: 'send', to, envelope: sealRepair(draft.deps, kind, payload) });
}
