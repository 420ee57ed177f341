/**
 * Probes for free file descriptors.
 * @module
 */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { isOutOfDescriptors, systemReason } from './system-reason.ts';

/** With fewer free descriptors, even one request can fail. */
const MIN_FREE_DESCRIPTORS = 4;

/** @returns why this process cannot open a few more files or sockets, or undefined if it can. */
export function descriptorShortage(): string | undefined {
  const opened: number[] = [];
  try {
    while (opened.length < MIN_FREE_DESCRIPTORS) opened.push(openSync(devNull, 'r'));
    return undefined;
  } catch (thrown) {
    return isOutOfDescriptors(thrown) ? systemReason(thrown, devNull) : undefined;
  } finally {
    for (const fd of opened) closeSync(fd);
  }
}
