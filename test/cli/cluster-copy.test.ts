import { expect, it } from 'vitest';
import { userLacks } from '../../src/auth/scope.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { ClusterCopy } from '../../src/cli/commands/certificates/cluster-copy.ts';
import type { ControlClient } from '../../src/cli/terminal/client.ts';
import { user } from '../access/support.ts';

const LOST = { version: 1, pin: `bafkrei${'a'.repeat(52)}`, size: 500_000 };
const DELETION = { version: 2, pin: null, size: 0 };
const EMPTY_NAME = Uint8Array.of(0x30, 0);

/** Reads a copy whose content no host can supply. */
function readLostCopy(isDeleted: boolean): Promise<unknown> {
  const client = {
    async invoke(route: string, { query }: { query: { limit?: number } }) {
      if (route.endsWith('/history')) return [LOST, DELETION].slice(-(query.limit ?? 0));
      if (isDeleted) throw new BzzzError('GONE', 'deleted');
      return LOST;
    },
    octets() {
      throw new BzzzError('TIMEOUT', 'no host has the content');
    },
  } as unknown as ControlClient;
  return new ClusterCopy(client, new Uint8Array(32), EMPTY_NAME).read((bytes) => bytes);
}

it('an unreadable copy of a revocation list blocks revocations only until it is deleted', async () => {
  await expect(readLostCopy(false)).rejects.toMatchObject({
    hint: expect.stringContaining('bzzz rm'),
  });
  expect(await readLostCopy(true)).toMatchObject({
    heads: [DELETION],
    warnings: [expect.stringContaining('revocations may be missing')],
  });
});

it('tells a user who cannot read the copy to ask for write access', async () => {
  const refusal = userLacks({ user: user('bob'), keys: [], paths: [] }, 'this', 'read:PATH');
  const client = { login: {}, invoke: () => Promise.reject(refusal) };
  const copy = new ClusterCopy(client as unknown as ControlClient, new Uint8Array(32), EMPTY_NAME);
  await expect(copy.read((bytes) => bytes)).rejects.toMatchObject({
    hint: expect.stringContaining("--add 'write:ucxl://shared:crl@bzzz:ca/**'"),
  });
});
