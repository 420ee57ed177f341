/** Type declarations for client-bundle.mjs. */
import type { OutputOptions, Plugin, RolldownBuild, RolldownOutput } from 'rolldown';

type Platform = 'node' | 'browser';

export const SUBPATHS: readonly string[];
export function clientBundle(platform: Platform): Promise<RolldownBuild>;
export function clientOutput(platform: Platform, format?: 'esm' | 'cjs'): OutputOptions;
export function writeLibrary(dir: string): Promise<RolldownOutput[]>;
export function writeLibraryTypes(dir: string): readonly string[];
export const withoutNativeSodium: Plugin;
export function pageBundle(): Promise<RolldownBuild>;
export const pageOutput: OutputOptions;
export function writePage(dir: string): Promise<RolldownOutput>;
export function programOutput(entry: string): OutputOptions;
export function sourcesOf(outputs: readonly RolldownOutput[]): readonly string[];
export function writeBundledList(dist: string, sources: readonly string[]): void;
