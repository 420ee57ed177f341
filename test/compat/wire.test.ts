/**
 * Pins the wire format. Renaming a field in both the encoder and the schema passes every test in
 * which all hosts run the same version, and breaks a cluster during a rolling upgrade.
 */
import { describe, expect, it } from 'vitest';
import { fromHex, toHex } from '../../src/base/bytes.ts';
import { protocolNames } from '../../src/node/net/wire/protocols.ts';
import { topicsInSource } from '../support/topics.ts';
import { PROTOCOLS, RECORDED, SAMPLES, TOPICS, unrecorded } from './wire/samples.ts';

/** Their frames are defined by libp2p. The payloads of gossip are sampled by topic. */
const LIBP2P_PROTOCOLS = ['gossip'];

describe('the wire samples', () => {
  it('cover every topic; add a sample of a new one in test/compat/wire', () => {
    expect(Object.keys(TOPICS).sort()).toEqual(topicsInSource());
  });

  it('cover every stream protocol', () => {
    const streams = Object.entries(protocolNames('tag'))
      .filter(([, id]) => typeof id === 'string' && id.startsWith('/'))
      .map(([name]) => name);
    expect([...Object.keys(PROTOCOLS), ...LIBP2P_PROTOCOLS].sort()).toEqual(
      [...streams, 'kad'].sort(),
    );
  });

  it('have a response for every request', () => {
    const unanswered = Object.entries(TOPICS).filter(([, samples]) => {
      const has = (kind: string) => Object.keys(samples).some((name) => name.startsWith(kind));
      return Object.keys(samples).length === 0 || (has('request') && !has('response'));
    });
    expect(unanswered.map(([topic]) => topic)).toEqual([]);
  });

  it('are all recorded; if not: npx node test/compat/wire/samples.ts', () => {
    expect(unrecorded()).toEqual([]);
  });

  it('still include every recording of release 7c34aee0', () => {
    expect(RECORDED.filter(({ file }) => file === '7c34aee0.txt')).toHaveLength(193);
    expect(RECORDED.filter(({ name }) => !SAMPLES.has(name))).toEqual([]);
  });
});

it.each(RECORDED)('reads and writes the recording of $name', ({ name, hex }) => {
  const { value, read, write } = SAMPLES.get(name)!;
  expect({ value: read(new Uint8Array(fromHex(hex)!)) }).toMatchObject({ value });
  expect(toHex(write())).toBe(hex);
});
