/**
 * The list of threshold protocols. To add one, see "Adding a protocol" in src/mpc/README.md.
 * @module
 */

import type { ProtocolContext } from '../protocols/context.ts';
import type { DkgDeps } from '../protocols/dkg/context.ts';
import { DkgKind } from '../protocols/dkg/kind.ts';
import { RepairKind } from '../protocols/repair/kind.ts';
import type { SignDeps } from '../protocols/sign/context.ts';
import { SignKind } from '../protocols/sign/kind.ts';
import type { PartyDeps } from '../runtime/ports.ts';

/** The dependencies of the runtime and of all protocols. */
export interface PartyServiceDeps extends PartyDeps, DkgDeps, SignDeps {}

/** Constructs the protocols. The runtime calls their hooks in this order. */
export const createKinds = (context: ProtocolContext, deps: PartyServiceDeps) => ({
  dkg: new DkgKind(context, deps),
  sign: new SignKind(context, deps),
  repair: new RepairKind(context),
});

export type Kinds = ReturnType<typeof createKinds>;
