/** The revocation list that `cert adopt` finds in the file store. */
import { expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { DAY_MS } from '../../src/ca/types.ts';
import { validityFrom } from '../../src/ca/x509/fields.ts';
import { readClusterCopy } from '../../src/cli/commands/certificates/cluster-copy.ts';
import type { ControlClient } from '../../src/cli/terminal/client.ts';
import { testCa } from '../ca/support.ts';

const ca = testCa();

function listOf(serial: string, signer = ca): Uint8Array {
  const content = { number: 1n, ...validityFrom(0, DAY_MS), entries: new Map([[serial, 0]]) };
  return signer.signed(ca.format.listMessage(content));
}

/**
 * @param history oldest first.
 * @param heads how many of the last versions have no successor, or the error of reading them.
 */
async function read(
  history: readonly (Uint8Array | 'lost' | 'deleted')[],
  heads: number | BzzzError = 1,
) {
  const versions = history.map((content, i) => ({
    pin: content === 'deleted' ? null : `bafkrei${'b'.repeat(i + 1).padEnd(52, 'a')}`,
    size: 500,
  }));
  const client = {
    async invoke(route: string, { query }: { query: { limit: number } }) {
      if (route.endsWith('/history')) return versions.slice(-query.limit);
      if (heads instanceof BzzzError) throw heads;
      if (history.at(-1) === 'deleted') throw new BzzzError('GONE', 'deleted');
      const [first, ...siblings] = versions.slice(-heads);
      return { ...first, siblings };
    },
    async *octets(_method: string, _route: string, { query }: { query: { address: string } }) {
      const content = history[versions.findIndex(({ pin }) => pin && query.address.includes(pin))];
      if (content instanceof Uint8Array) yield content;
      else throw new BzzzError('TIMEOUT', 'no host has the content');
    },
  } as unknown as ControlClient;
  const { lists, warnings } = await readClusterCopy(client, ca.key);
  return { serials: lists.flatMap(({ entries }) => [...entries.keys()]), warnings };
}

it('reads the lists of both sides of a partition', async () => {
  const history = ['0a', '0b', '0c'].map((serial) => listOf(serial));
  expect(await read(history, 2)).toEqual({ serials: ['0b', '0c'], warnings: [] });
});

it('uses earlier versions in place of a list that another key signed', async () => {
  expect(await read([listOf('0a'), listOf('0b', testCa())])).toEqual({
    serials: ['0a'],
    warnings: [expect.stringContaining('earlier versions were used')],
  });
});

it('does not take a missing quorum for a missing list', async () => {
  expect(await read([], new BzzzError('NOT_FOUND', ''))).toEqual({ serials: [], warnings: [] });
  await expect(read([], new BzzzError('NO_QUORUM', 'no quorum'))).rejects.toThrow('no quorum');
});

it('fails on an unreadable copy only until it is deleted', async () => {
  await expect(read(['lost'])).rejects.toMatchObject({ hint: expect.stringContaining('bzzz rm') });
  expect((await read(['lost', 'deleted'])).warnings).toEqual([
    expect.stringContaining('revocations may be missing'),
  ]);
});
