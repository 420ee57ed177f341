/** Operators' reads on each backend of the resolver. */
import { describe, expect, it } from 'vitest';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Backend } from '../../../src/base/switch.ts';
import { ResolverBackends } from '../../../src/node/records/resolver-backends.ts';
import { testClock } from '../../support/world.ts';

const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';
/** Creates the resolver backends of one of five hosts. */
function setup(backend: Backend, isHeard = true) {
  const asked: string[] = [];
  const opened: unknown[] = [];
  const found = { error: undefined as BzzzError | undefined };
  const resolver = {
    expand: (address: unknown) => address,
    hasVersions: () => true,
    async open(_: unknown, options: unknown) {
      opened.push(options);
      if (found.error !== undefined) throw found.error;
      return { source: 'local' };
    },
  };
  const reads = new ResolverBackends({
    backend,
    clock: testClock(),
    emit: () => {},
    mayFallBack: () => false,
    versions: {} as never,
    announcements: { has: () => false } as never,
    resolver: resolver as never,
    direct: { connected: () => [], onPeer: () => () => {} },
    roster: { status: 'member', view: { members: { size: 5 } }, onChange: () => () => {} } as never,
    exchange: {
      isEnabled: true,
      replicates: () => true,
      listing: {} as never,
      antiEntropy: { checkForGap: () => false },
      catchUp: {
        async forRead(at) {
          asked.push(at);
          if (!isHeard) throw new BzzzError('NO_QUORUM', 'too few hosts responded');
          return { ofMembers: true, ofVoters: true, holdersOf: () => new Map() };
        },
        writeBack: async () => {},
      },
    },
  });
  return { reads, asked, opened, found };
}

describe('on dht', () => {
  it('a read first queries a majority', async () => {
    const { reads, asked, opened } = setup('real');
    await reads.open(PAGE);
    expect([asked, opened]).toEqual([[PAGE], [{ consistent: true }]]);
  });

  it('a read fails without a majority, and the error says how to read anyway', async () => {
    const { reads, opened } = setup('real', false);
    await expect(reads.open(PAGE)).rejects.toMatchObject({
      code: 'NO_QUORUM',
      hint: expect.stringContaining('stale: true'),
    });
    expect(opened).toEqual([]);
  });
});

it.each([
  ['mock', { localOnly: true }, 'other hosts were not queried'],
  ['hybrid', {}, 'nobody has it'],
] as const)(
  'on %s a stale read queries no peer first, and NOT_FOUND gives the right reason',
  async (backend, how, why) => {
    const { reads, asked, opened, found } = setup(backend);
    found.error = new BzzzError('NOT_FOUND', 'nothing', { why: 'nobody has it' });
    await expect(reads.open(PAGE, { consistent: false })).rejects.toMatchObject({
      code: 'NOT_FOUND',
      why: expect.stringContaining(why),
    });
    expect([asked, opened]).toEqual([[], [how]]);
  },
);
