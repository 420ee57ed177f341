/**
 * All wire samples and their recordings. Running this file records the samples that have no
 * recording yet, in `unreleased.txt`. It never changes an existing recording.
 */
import { appendFileSync, globSync, readFileSync } from 'node:fs';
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
export const RECORDED = globSync('*.txt', { cwd: import.meta.dirname }).flatMap((file) =>
  readFileSync(join(import.meta.dirname, file), 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => {
      const [name = '', hex = ''] = line.split('\t');
      return { file, name, hex };
    }),
);

export const unrecorded = (): readonly string[] =>
  [...SAMPLES.keys()].filter((name) => !RECORDED.some((line) => line.name === name));

if (import.meta.main) {
  for (const name of unrecorded()) {
    const line = `${name}\t${toHex(SAMPLES.get(name)!.write())}\n`;
    appendFileSync(join(import.meta.dirname, 'unreleased.txt'), line);
  }
}
