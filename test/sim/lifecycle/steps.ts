/**
 * Every kind of step. A step does nothing if it does not apply or would exceed the fault budget.
 *
 * To add a step, export a `Step` from one of the files imported here. Some seeds of every profile
 * then enable it. To make it frequent, give it a weight in a profile in plan.ts.
 */
import type { Rng } from '../random.ts';
import * as attacks from './attacks.ts';
import * as custody from './custody.ts';
import * as deceptions from './deceptions.ts';
import * as faults from './faults.ts';
import * as operators from './operators.ts';
import * as thefts from './thefts.ts';
import type { World } from './world.ts';

export type Step = (world: World, rng: Rng) => void | Promise<void>;

/** The steps that need no recovery keys. */
export const BASIC_STEPS = { ...operators, ...faults, ...attacks, ...deceptions };

export const STEPS = { ...BASIC_STEPS, ...custody, ...thefts } satisfies Record<string, Step>;

export type StepKind = keyof typeof STEPS;
