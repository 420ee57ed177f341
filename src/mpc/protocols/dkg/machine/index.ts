/**
 * The interface of the key generation machine for `party/`, which runs it.
 * @module
 */
export { checkPending } from './attestation.ts';
export type { Dealing, DealingDeps } from './dealing.ts';
export { importDealing } from './import-dealing.ts';
export { readInquiry } from './inquiry.ts';
export { createKeygen, resumeKeygen, stepKeygen } from './machine.ts';
export type {
  Attestation,
  KeygenDeps,
  KeygenEffect,
  KeygenInput,
  KeygenOutcome,
  KeygenState,
  PersistedKeygen,
} from './types.ts';
