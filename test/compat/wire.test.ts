/**
 * Pins the wire format. Renaming a field in both the encoder and the schema passes every test in
 * which all hosts run the same version, and breaks a cluster during a rolling upgrade.
 */
import { describe, expect, it } from 'vitest';
import { TOPIC_BUDGETS } from '../../src/base/budgets.ts';
import { fromHex, toHex } from '../../src/base/bytes.ts';
import { protocolNames } from '../../src/net/wire/protocols.ts';
import { equalSecrets } from '../support/secret.ts';
import { PROTOCOLS, RELEASED, SAMPLES, TOPICS, UNRELEASED } from './wire/samples.ts';

expect.addEqualityTesters([equalSecrets]);

/** Their frames are defined by libp2p. The payloads of gossip are sampled by topic. */
const LIBP2P_PROTOCOLS = ['gossip', 'ping'];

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

  it('include every recorded message', () => {
    expect([...RELEASED.keys(), ...UNRELEASED.keys()].filter((name) => !SAMPLES.has(name))).toEqual(
      [],
    );
  });
});

it.each([...SAMPLES])('reads and writes the recording of %s', (name, { value, read, write }) => {
  const recordings = [UNRELEASED.get(name), RELEASED.get(name)].filter((hex) => hex !== undefined);
  for (const hex of recordings)
    expect({ value: read(new Uint8Array(fromHex(hex)!)) }).toMatchObject({ value });
  expect(toHex(write()), 'see "Wire samples" in test/compat/README.md').toBe(recordings[0]);
});
