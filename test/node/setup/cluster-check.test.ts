/** What a host that joins with `--admin` accepts, and how it keeps a false admission off its disk. */
import { describe, expect, it } from 'vitest';
import { encodeSignedList, type SignedList } from '../../../src/access/list.ts';
import { credentialText } from '../../../src/access/list-rules.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import type { Signer } from '../../../src/base/ports.ts';
import { ClusterCheck } from '../../../src/node/setup/cluster-check.ts';
import {
  type Applicant,
  listDifference,
  rosterDifference,
} from '../../../src/node/setup/cluster-rules.ts';
import { type Chain, extendChain } from '../../../src/roster/chain.ts';
import { signEndorsement } from '../../../src/roster/endorsement.ts';
import type { Change } from '../../../src/roster/entry.ts';
import { admin, firstList, signedBy, user } from '../../access/support.ts';
import {
  admit,
  bytesOf,
  ben as cellar,
  chainWith,
  entryAfter,
  eve as fake,
  ada as founder,
  loggedLines,
  fay as mole,
  cyd as office,
  openNode,
  promote,
  recoveryAfter,
  remove,
  dov as shed,
} from '../../roster/support.ts';

const ada = admin('ada');
const planted = admin('ada', { credentials: [...ada.credentials, ...user('thief').credentials] });

describe('the access list', () => {
  const oidc = { type: 'oidc', issuer: 'https://id.example', claims: [['sub', '1']] } as const;
  const expected = firstList([ada, admin('bob')]);
  const check = (list: SignedList) => listDifference(expected.list, list)?.text;

  it('needs no signature if it has only the administrators', () => {
    expect(check(firstList(expected.list.users, { serial: 7 }))).toBeUndefined();
  });

  it.each([
    ['administrator ada has the SSH key', [planted, admin('bob')]],
    ['administrator eve has the SSH key', [ada, admin('bob'), admin('eve')]],
    ['administrator rob has the SSH key', [ada, admin('bob', { name: 'rob' })]],
    ['no administrator bob', [ada, user('bob')]],
  ])('is refused even if signed: %s', (text, users) => {
    expect(check(signedBy(firstList(users), 'ada'))).toContain(text);
  });

  it('does not print a planted fingerprint in full', () => {
    expect(check(firstList([planted]))).toMatch(/SHA256:\S{16}\.\.\.,/);
  });

  it.each([
    ['the user eve', [ada, user('eve')], 1],
    ['sub=1 of administrator ada', [admin('ada', { credentials: [...ada.credentials, oidc] })], 1],
    ['sub=1 of administrator eve', [ada, admin('eve', { credentials: [oidc] })], 1],
    ['permissions for ada', [admin('ada', { may: ['read'] })], 1],
    ['an expiry for ada', [admin('ada', { expires: 1 })], 1],
    ['2 required signers', [ada], 2],
  ])("needs an administrator's signature for %s", (text, users, quorum) => {
    const list = firstList([...users, admin('bob')], { quorum });
    expect(check(list)).toContain(text);
    expect(check(signedBy(list, 'eve'))).toContain(text);
    expect(check({ ...list, signatures: signedBy(expected, 'bob').signatures })).toContain(text);
    expect(check(signedBy(list, 'bob'))).toBeUndefined();
  });
});

/** A change with its endorsers, or a recovery by the founder. */
type Step = readonly [Change, ...Signer[]] | 'recover';

function history(...steps: Step[]): Chain {
  return steps.reduce((chain, step) => {
    if (step === 'recover')
      return extendChain(chain, [recoveryAfter(chain, [founder])], () => true).chain;
    const [change, ...by] = step;
    const { clusterId, head: prev } = chain.view;
    const endorsements = by.map((one) => signEndorsement(clusterId, one, { prev, change }));
    const body = by.length > 0 ? { endorsements } : {};
    return extendChain(chain, [entryAfter(chain, change, { body })]).chain;
  }, chainWith([]));
}

const HARDEN: Step = [{ kind: 'harden' }, founder];
const joins = (who: Signer, name: string, ...second: Signer[]): Step => [
  admit(who, { name }),
  founder,
  ...second,
];
const leaves = (who: Signer): Step => [{ ...remove(who), reason: 'left' }, who];
const CELLAR = joins(cellar, 'cellar');
const self: Applicant = {
  peerId: office.peerId,
  name: 'office',
  role: 'persistent',
  listed: ['host-a', 'cellar', 'office'],
};

describe('the roster, as office sees it', () => {
  const check = (steps: Step[], fields: Partial<Applicant> = {}) =>
    rosterDifference(history(HARDEN, ...steps), { ...self, ...fields })?.text;
  const FAKE = [joins(fake, 'office'), joins(cellar, 'cellar', fake)];
  const SWAP: Step[] = [
    ...FAKE,
    [remove(cellar), founder, fake],
    joins(mole, 'cellar', fake),
    leaves(fake),
  ];

  it.each<[string, Step[]]>([
    ['the setup', [CELLAR, joins(office, 'office', cellar)]],
    [
      'an observer whose endorser was replaced',
      [
        joins(shed, 'shed'),
        [admit(mole, { role: 'observer' }), founder, shed],
        leaves(shed),
        CELLAR,
      ],
    ],
    ['its removed predecessor', [CELLAR, joins(shed, 'office', cellar), leaves(shed)]],
    [
      'a recovery after which the lost host was removed',
      [CELLAR, 'recover', [remove(cellar), founder]],
    ],
  ])('may have %s', (_, steps) => expect(check(steps)).toBeUndefined());

  it('must have the usual limits', () => {
    const chain = history(HARDEN, CELLAR);
    const genesis = { ...chain.genesis, policy: { maxMembers: 256, maxVoters: 1 } };
    expect(rosterDifference({ ...chain, genesis }, self)?.text).toContain('voters to 1');
  });

  it.each<[string, Step[], RegExp]>([
    ['an unlisted host', [joins(mole, 'mole')], /mole .* no line/],
    ['an unlisted observer', [[admit(mole, { role: 'observer' }), founder]], /no line/],
    ['its namesake', FAKE, /has this host's name/],
    ['a name twice', [joins(fake, 'cellar'), joins(cellar, 'cellar', fake)], /same name/],
    [
      'an unlisted host that two hosts admitted',
      [CELLAR, joins(shed, 'shed', cellar)],
      /shed .* no line/,
    ],
    ['a recovery without cellar', [CELLAR, 'recover'], /in control, without cellar/],
    ['a recovery without itself', [joins(office, 'office'), 'recover'], /right to endorse/],
    ['another name for it', [joins(office, 'cellar')], /admitted this host as cellar/],
    [
      'another role for it',
      [[admit(office, { name: 'office', role: 'observer' }), founder]],
      /role observer/,
    ],
  ])('must not have %s', (_, steps, text) => expect(check(steps)).toMatch(text));

  it('may have successors under the old names, whose lines were appended', () => {
    const steps = [
      CELLAR,
      joins(shed, 'shed', cellar),
      leaves(cellar),
      joins(mole, 'cellar', shed),
      leaves(shed),
    ];
    const listed = ['host-a', 'shed', 'cellar', 'cellar', 'shed'];
    expect(check(steps, { name: 'shed', listed })).toBeUndefined();
    expect(
      check([...steps, joins(fake, 'shed', mole)], { listed: [...listed, 'office'] }),
    ).toBeUndefined();
  });

  it('may have a later host, if two new hosts join at once', () => {
    expect(
      check([CELLAR, joins(shed, 'shed', cellar)], { listed: [...self.listed, 'shed'] }),
    ).toBeUndefined();
  });

  it('offers the peer ID for a renamed host', () => {
    expect(rosterDifference(history(HARDEN, joins(cellar, 'old')), self)?.ifMistaken).toMatch(
      /renamed.*peer ID/,
    );
  });

  it('matches a listed peer ID with the host, never with its name', () => {
    const listed = ['host-a', mole.peerId, 'office'];
    expect(check(SWAP, { listed })).toBeUndefined();
    expect(check([joins(fake, mole.peerId)], { listed })).toContain('no line');
  });

  it('needs two endorsers if this host will not be one', () => {
    expect(check([], { role: 'temporary' })).toContain('one host in control');
    expect(check([CELLAR], { role: 'temporary' })).toBeUndefined();
  });

  it('may have any members without --recovery', () => {
    expect(check(FAKE, { listed: [] })).toBeUndefined();
  });

  it('must be hardened', () => {
    expect(rosterDifference(history(), self)?.text).toBe('it is not hardened');
  });
});

describe('the roster, as the second host sees it', () => {
  const check = (steps: Step[], listed = self.listed) =>
    rosterDifference(history(HARDEN, ...steps), {
      ...self,
      peerId: cellar.peerId,
      name: 'cellar',
      listed,
    })?.text;
  const FAKE = joins(fake, 'office');
  const PROMOTE: Step = [promote(fake), founder];
  const FOUNDER_LEAVES: Step[] = [FAKE, [promote(fake), founder, fake], leaves(founder)];

  it.each<[string, Step[], string[]?]>([
    ["under a later host's name", [FAKE]],
    ['behind a recovery', [FAKE, 'recover', PROMOTE]],
    ['that comes with the admission', [FAKE, joins(cellar, 'cellar', fake)]],
    ['that is temporary', [[admit(fake, { name: 'office', role: 'temporary' }), founder]]],
    ['after the founder left', [...FOUNDER_LEAVES, [admit(mole, { name: 'host-a' }), fake]]],
    ['if the founder is listed by peer ID', [FAKE], [founder.peerId, 'cellar', 'office']],
    ['if the founder has two lines', [FAKE], ['host-a', 'host-a', 'cellar', 'office']],
    ["if the founder took a later host's name", [FAKE], ['office', 'cellar', 'host-a']],
  ])('must not have another host of the founder %s', (_, steps, listed) => {
    expect(check(steps, listed)).toContain('puts that host after this one');
  });

  it('must not have an observer that a former member endorsed', () => {
    expect(
      check([FAKE, [admit(mole, { role: 'observer' }), founder, fake], leaves(fake)]),
    ).toContain('no line');
  });

  it('may have one member with any line, and others by peer ID', () => {
    expect(check([CELLAR], ['cellar', 'office', 'host-a'])).toBeUndefined();
    expect(check(FOUNDER_LEAVES)).toBeUndefined();
    expect(check([FAKE], ['host-a', 'cellar', fake.peerId])).toBeUndefined();
  });
});

describe('a joining host', () => {
  const { clusterId } = history().view;
  const clean = firstList([ada], { clusterId });
  const grown = firstList([ada, user('ci')], { clusterId });
  const ADMITTED = bytesOf(history(HARDEN, joins(office, 'office')));

  async function invitedWith(list: SignedList | undefined) {
    const { roster } = await openNode(office, { entries: bytesOf(history(HARDEN)) });
    const pins: string[] = [];
    const admins = [{ name: 'ada', sshKeys: ada.credentials.map(credentialText) }];
    const check = new ClusterCheck(
      { admins, self, invitation: { issuer: founder.peerId, hardened: true } },
      {
        roster,
        log: loggedLines().logger,
        accessList: () => list?.hash,
        pin: async () => void pins.push('pin'),
      },
    );
    /** Without a list, the peer rejects the request. */
    const vet = (sent?: SignedList, { peerId } = founder) =>
      check.vet({
        peerId,
        syncRoster: async () => {},
        async fetchList() {
          if (sent === undefined) throw new BzzzError('BAD_MESSAGE', 'invalid request');
          return encodeSignedList(sent);
        },
      });
    return { roster, check, pins, vet };
  }

  it('recognizes the first list by its hash, and stops checking once admitted', async () => {
    const { roster, vet, pins } = await invitedWith(clean);
    expect([await vet(), pins.length]).toEqual(['passed', 1]);
    await roster.extend(ADMITTED);
    await roster.extend(
      bytesOf(history(HARDEN, joins(office, 'office'), joins(shed, 'office', office))),
    );
    expect(roster.view.members.size).toBe(3);
  });

  it.each([
    ['names no list', undefined, undefined, 'no access list'],
    ['sends no list', grown, undefined, 'did not send it'],
    ['shows a clean list instead', grown, clean, 'did not send it'],
    ['planted a user', grown, grown, 'the user ci'],
  ])('stores no admission from an inviter that %s', async (_, named, sent, text) => {
    const { roster, check, vet, pins } = await invitedWith(named);
    await expect(roster.extend(ADMITTED)).rejects.toThrow('has not accepted');
    expect(await vet(sent)).toBe('refused');
    await expect(roster.extend(ADMITTED)).rejects.toThrow('has not accepted');
    expect(check.refusal?.message).toMatch(new RegExp(`host-a .* invited it: .*${text}`));
    expect([roster.status, pins]).toEqual(['stranger', []]);
  });

  it('ignores another member that omits the signatures', async () => {
    const { vet } = await invitedWith(grown);
    expect(await vet(grown, mole)).toBe('undecided');
    expect(await vet(signedBy(grown, 'ada'))).toBe('passed');
  });

  it('refuses a host that the founder admits after the request', async () => {
    const { roster, check, vet } = await invitedWith(clean);
    expect(await vet()).toBe('passed');
    const late = history(HARDEN, joins(mole, 'mole'), joins(office, 'office', mole));
    await expect(roster.extend(bytesOf(late))).rejects.toThrow('has not accepted');
    expect(check.refusal?.message).toContain('its member mole');
    expect([roster.status, await vet()]).toEqual(['stranger', 'refused']);
  });
});
