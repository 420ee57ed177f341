/** Type declarations for client-bundle.mjs, used by the bundle size test. */
import type { OutputOptions, RolldownBuild } from 'rolldown';

type Platform = 'node' | 'browser';

export function clientBundle(platform: Platform): Promise<RolldownBuild>;
export function clientOutput(platform: Platform): OutputOptions;
export function pageBundle(): Promise<RolldownBuild>;
export const pageOutput: OutputOptions;
