/**
 * Pins the wire format. Renaming a field in both the encoder and the schema passes every test in
 * which all hosts run the same version, and breaks a cluster during a rolling upgrade.
 */
import { describe, expect, it } from 'vitest';
import { recordedReleases } from '../../scripts/release/recordings.ts';
import { TOPIC_BUDGETS } from '../../src/base/budgets.ts';
import { fromHex, toHex } from '../../src/base/bytes.ts';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import { equalSecrets } from '../support/secret.ts';
import { PROTOCOLS, RECORDED, SAMPLES, TOPICS, unrecorded } from './wire/samples.ts';

expect.addEqualityTesters([equalSecrets]);

/** Their frames are defined by libp2p. The payloads of gossip are sampled by topic. */
const LIBP2P_PROTOCOLS = ['gossip', 'ping'];

/** The recorded messages that neither this version nor the previous release needs. */
const RETIRED = [
  "identifier: cluster's ping",
  'identifier: gossip',
  'protocol blocks: data',
  'protocol blocks: progress',
  'protocol blocks: proof',
  'protocol blocks: prove',
  'protocol blocks: want',
  'topic channel: message',
  'topic storage/push: response',
];
const IN_USE = RECORDED.filter(({ name }) => !RETIRED.includes(name));

describe('the wire samples', () => {
  it('cover every topic; add a sample of a new one in test/compat/wire', () => {
    expect(Object.keys(TOPICS).sort()).toEqual(Object.keys(TOPIC_BUDGETS).sort());
  });

  it('cover every stream protocol', () => {
    const streams = Object.entries(protocolNames('tag'))
      .filter(([, id]) => Array.isArray(id) || (typeof id === 'string' && id.startsWith('/')))
      .map(([name]) => name);
    expect([...Object.keys(PROTOCOLS), ...LIBP2P_PROTOCOLS].sort()).toEqual(
      [...streams, 'kad'].sort(),
    );
  });

  it('include a response for every topic that has one', () => {
    const incomplete = Object.entries(TOPIC_BUDGETS).filter(([topic, { response }]) => {
      const names = Object.keys(TOPICS[topic] ?? {});
      const hasResponse = names.some((name) => name.startsWith('response'));
      return response.bytes > 0 ? !hasResponse : names.length === 0;
    });
    expect(incomplete.map(([topic]) => topic)).toEqual([]);
  });

  it('are all recorded; if not: npx node test/compat/wire/samples.ts', () => {
    expect(unrecorded()).toEqual([]);
  });

  it('still include every recording of the releases that is not retired', () => {
    for (const { commit, samples } of recordedReleases()) {
      expect(RECORDED.filter(({ file }) => file === `${commit}.txt`)).toHaveLength(samples);
    }
    const withoutSample = RECORDED.map(({ name }) => name).filter((name) => !SAMPLES.has(name));
    expect(withoutSample.sort()).toEqual(RETIRED);
  });
});

it.each(IN_USE)('reads and writes the recording of $name', ({ name, hex }) => {
  const { value, read, write } = SAMPLES.get(name)!;
  expect({ value: read(new Uint8Array(fromHex(hex)!)) }).toMatchObject({ value });
  expect(toHex(write())).toBe(hex);
});
