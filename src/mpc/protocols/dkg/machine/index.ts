/**
 * The public interface of the DKG state machine, which runs key generation, import, refresh and
 * resharing.
 * @module
 */
export { checkPending } from './attestation.ts';
export type { Dealing, DealingDeps } from './dealing.ts';
export { importDealing } from './import-dealing.ts';
export { readInquiry } from './inquiry.ts';
export { createKeygen, resumeKeygen, stepKeygen } from './machine.ts';
export { privateKeyDealing } from './private-key-dealing.ts';
export { wipeKeygen } from './step-context.ts';
export type {
  Attestation,
  KeygenDeps,
  KeygenEffect,
  KeygenInput,
  KeygenOutcome,
  KeygenState,
  PersistedKeygen,
} from './types.ts';
