/** Type declarations for client-bundle.mjs. */
import type { OutputOptions, RolldownBuild, RolldownOutput } from 'rolldown';

type Platform = 'node' | 'browser';

export function clientBundle(platform: Platform): Promise<RolldownBuild>;
export function clientOutput(platform: Platform): OutputOptions;
export function pageBundle(): Promise<RolldownBuild>;
export const pageOutput: OutputOptions;
export function writePage(dir: string): Promise<RolldownOutput>;
export function programOutput(entry: string): OutputOptions;
export function sourcesOf(outputs: readonly RolldownOutput[]): readonly string[];
export function writeBundledList(dist: string, sources: readonly string[]): void;
