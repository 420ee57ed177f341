/**
 * All wire samples and their recordings. Running this file records the samples that differ from
 * those of the previous release, in `unreleased.txt`.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { toHex } from '../../../src/base/bytes.ts';
import * as caState from './ca-state.ts';
import * as content from './content.ts';
import * as election from './election.ts';
import * as mpc from './mpc.ts';
import * as net from './net.ts';
import * as roster from './roster.ts';
import type { Sample, Samples } from './sample.ts';

/** Bodies of direct and gossip messages, by topic. */
export const TOPICS = {
  ...net.topics,
  ...roster.topics,
  ...election.topics,
  ...content.topics,
  ...mpc.topics,
  ...caState.topics,
};

/** Frames of libp2p streams, by protocol. */
export const PROTOCOLS = { ...net.protocols, ...roster.protocols, ...content.protocols };

/** Signed statements and other values that the messages above carry as opaque bytes. */
const PAYLOADS = {
  ...net.payloads,
  ...roster.payloads,
  ...election.payloads,
  ...content.payloads,
  ...mpc.payloads,
  ...caState.payloads,
};

const flatten = (prefix: string, groups: Record<string, Samples>) =>
  Object.entries(groups).flatMap(([group, samples]) =>
    Object.entries(samples).map(([name, one]) => [`${prefix}${group}: ${name}`, one] as const),
  );

export const SAMPLES: ReadonlyMap<string, Sample> = new Map([
  ...flatten('topic ', TOPICS),
  ...flatten('protocol ', PROTOCOLS),
  ...flatten('', PAYLOADS),
]);

/** Each line of a recording is the name of a sample, a tab, and its bytes in hex. */
function recording(file: string): ReadonlyMap<string, string> {
  const path = join(import.meta.dirname, file);
  const lines = existsSync(path) ? readFileSync(path, 'utf8').trimEnd().split('\n') : [];
  return new Map(lines.map((line) => line.split('\t') as [string, string]));
}

/** The messages of the previous release. */
export const RELEASED = recording('released.txt');
/** The messages that this version has added or changed. */
export const UNRELEASED = recording('unreleased.txt');

/** The lines of a recording of every sample, as this version writes it. */
export const currentLines = (): readonly string[] =>
  [...SAMPLES].map(([name, { write }]) => `${name}\t${toHex(write())}`);

if (import.meta.main) {
  const released = new Set([...RELEASED].map((line) => line.join('\t')));
  const lines = currentLines().filter((line) => !released.has(line));
  writeFileSync(join(import.meta.dirname, 'unreleased.txt'), `${lines.join('\n')}\n`);
}
