/**
 * Formats numbers of bytes for people.
 * @module
 */
import { counted } from './counted.ts';

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Rounds a size to one decimal place, as in `1.5 GiB`. */
export function sizeText(bytes: number): string {
  const exponent = UNITS.findLastIndex((_, i) => i === 0 || bytes >= 1_024 ** i);
  return `${Number((bytes / 1_024 ** exponent).toFixed(1))} ${UNITS[exponent]}`;
}

/** Formats a limit without rounding, as in `64 KiB` or `48000 bytes`. */
export function limitText(bytes: number): string {
  const exponent = UNITS.findLastIndex((_, i) => bytes >= 1_024 ** i && bytes % 1_024 ** i === 0);
  if (exponent > 0) return `${bytes / 1_024 ** exponent} ${UNITS[exponent]}`;
  return counted(bytes, 'byte');
}
