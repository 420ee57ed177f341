/** The steps that `bzzz status` lists during a restore or a host replacement. */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { stepWarnings } from '../../src/base/step-text.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import type { ReplacementKeyView, ReplacementView } from '../../src/mpc/api/replacements.ts';
import { memoizedAvailability } from '../../src/node/key-availability.ts';
import {
  isDeclaredLost,
  remainingSteps,
  type StepFacts,
} from '../../src/status/remaining-steps.ts';
import type { RiskFacts } from '../../src/status/risk-facts.ts';
import { risksOf } from '../../src/status/risks.ts';
import { assessedKey, QUIET_FACTS } from '../support/key-facts.ts';
import { usageError } from '../support/usage-error.ts';

const [attic, cellar, shed, loft] = ['attic', 'cellar', 'shed', 'loft'] as [
  PeerId,
  PeerId,
  PeerId,
  PeerId,
];

const factsOf = (changes: Partial<StepFacts> = {}, ...lost: readonly PeerId[]): StepFacts => ({
  self: attic,
  nameOf: String,
  hasUsers: true,
  hasRecoveryList: true,
  isSnapshotAutomatic: true,
  hosts: [attic, cellar, shed].map((peerId) => ({
    peerId,
    isVoter: true,
    isOnline: peerId !== shed,
    isHolder: true,
    isLost: lost.includes(peerId),
  })),
  newcomers: [],
  suspended: [],
  suspendedPeers: [],
  replacements: [],
  ...changes,
});

function replacement(
  approvers: readonly PeerId[],
  key: Partial<ReplacementKeyView>,
  changes: Partial<ReplacementView> = {},
): Pick<StepFacts, 'replacements'> {
  const view = {
    hosts: [{ old: shed, new: loft }],
    requested: true,
    decisions: approvers.map((peerId) => ({ peerId, state: 'approved' })),
    keys: [{ state: 'approval', waitingFor: [], ...key }],
    ...changes,
  };
  return { replacements: [view as ReplacementView] };
}

const commandsOf = (facts: StepFacts): readonly string[] =>
  remainingSteps(facts).steps.map(({ hosts, command }) => `${hosts.join()}$ ${command}`);

const unlock = (host: string) => `a trusted machine$ ssh -t ${host} sudo bzzz recovery unlock -i -`;
const copy = (host: string) => `a trusted machine$ scp hosts.txt ${host}:`;
const APPROVE = 'sudo bzzz roster replace shed loft --recovery hosts.txt --no-wait';
const keys = { participants: [attic, cellar], needsUnlock: false, waits: ['a key waits'] };
const RESTORING = factsOf(
  { roster: { voters: [attic, cellar], waitingFor: [cellar] }, keys, suspended: ['2 tokens'] },
  shed,
);
const REJOINING = factsOf({
  keys: { ...keys, participants: [], needsUnlock: true },
  abstention: 'voter',
});
const PLAIN = factsOf({ hasUsers: false, hasRecoveryList: false }, shed);

it('lists nothing for a host that is merely offline', () => {
  expect(remainingSteps(factsOf())).toMatchObject({ steps: [], absent: [], risks: [] });
});

describe('a restore', () => {
  it('lists every step with its host, for a lost and for a surviving partner', () => {
    expect(commandsOf(RESTORING)).toEqual([
      'a trusted machine$ scp FILE hosts.txt cellar:',
      'a trusted machine$ ssh -t cellar sudo bzzz snapshot restore FILE --recovery-list hosts.txt -i - --hosts attic,cellar',
      'cellar$ sudo bzzz roster recover --voters attic,cellar',
      '$ null',
      unlock(cellar),
      'cellar$ sudo bzzz key recover --all --participants attic,cellar',
      'attic$ sudo bzzz resume',
      'a trusted machine$ bzzz recovery keygen NAME --out KEY >> hosts.txt',
      'a trusted machine$ scp hosts.txt ADMIN.pub NAME:',
      'attic$ bzzz invite',
      'the new host$ sudo bzzz join INVITATION --admin ADMIN=ADMIN.pub --recovery hosts.txt',
      copy(attic),
      copy(cellar),
      'attic,cellar$ sudo bzzz roster replace shed PEER-ID --recovery hosts.txt --no-wait',
      unlock('NAME'),
    ]);
  });

  it('says what the keys wait for once the roster is recovered', () => {
    expect(remainingSteps(factsOf({ keys })).steps.at(-1)?.text).toBe('a key waits');
  });

  it('of one host asks for its recovery key and its demotion, and for no backup', () => {
    expect(commandsOf(REJOINING)).toEqual([
      unlock(attic),
      'two other hosts$ sudo bzzz roster demote attic',
      'attic$ null',
    ]);
    expect(remainingSteps(REJOINING).risks).toEqual(['restored']);
  });

  it('ends with a snapshot, unless the hosts save snapshots themselves', () => {
    const manual = factsOf({ isSnapshotAutomatic: false }, shed);
    expect(commandsOf(manual).at(-1)).toBe('attic$ sudo bzzz snapshot save FILE');
    expect(commandsOf(PLAIN)).toEqual([
      'attic$ bzzz invite',
      'the new host$ sudo bzzz join INVITATION',
      'attic,cellar$ sudo bzzz roster replace shed PEER-ID --no-wait',
    ]);
  });
});

describe('a replacement', () => {
  it('takes the peer ID of a single applicant, with a caveat', () => {
    const one = factsOf({ newcomers: [loft] }, shed);
    expect(commandsOf(one)).toEqual([
      copy(attic),
      copy(cellar),
      `attic,cellar$ ${APPROVE}`,
      unlock('NAME'),
    ]);
    expect(remainingSteps(one).steps[2]?.text).toContain('if `bzzz join` printed this peer ID');
    const two = factsOf({ newcomers: [loft, 'rogue' as PeerId] }, shed);
    expect(commandsOf(two).join()).toContain('shed PEER-ID');
    expect(remainingSteps(two).covered).toEqual([]);
  });

  it('asks only the owners who have not approved, and then for the unlock', () => {
    const first = factsOf(replacement([attic], {}, { requested: false }), shed);
    expect(commandsOf(first)).toEqual([copy(cellar), `cellar$ ${APPROVE}`, unlock('NAME')]);
    const preparations = [{ peerId: loft, command: 'recovery unlock' as const }];
    const agreed = replacement([attic, cellar], { state: 'offline' }, { preparations });
    expect(commandsOf(factsOf(agreed))).toEqual([unlock(loft)]);
    const moving = remainingSteps(factsOf(replacement([attic, cellar], { state: 'moving' })));
    expect(moving.steps).toMatchObject([{ text: expect.stringContaining('1 key left to move') }]);
  });

  it("names the lines that the new host lacks, and takes them from the owners' list", () => {
    const preparations = [
      { peerId: loft, command: 'recovery set' as const, unlisted: [attic, cellar] },
    ];
    const facts = factsOf(replacement([attic, cellar], { state: 'offline' }, { preparations }));
    expect(commandsOf(facts)).toEqual([copy(loft), 'loft$ sudo bzzz recovery add hosts.txt']);
    expect(remainingSteps(facts).steps[1]?.text).toContain('omits attic and cellar');
    expect(commandsOf({ ...facts, nameOf: () => '-F' })[0]).toBe(copy('NAME'));
  });

  it("hides no warning about a host on another member's word", () => {
    const reported = factsOf(replacement([cellar], {}, { requested: false }));
    expect(commandsOf(reported)[1]).toBe(`attic$ ${APPROVE}`);
    expect(remainingSteps(reported)).toMatchObject({ absent: [], arriving: [], risks: [] });
    expect(remainingSteps(reported).steps[1]?.text).toContain('replace shed; only if you agree');
  });
});

it('prints only valid commands, and repeats them in warnings', async () => {
  const steps = [RESTORING, REJOINING, PLAIN].flatMap((facts) => remainingSteps(facts).steps);
  for (const command of steps.flatMap((step) => step.command ?? [])) {
    if (command.startsWith('scp ')) continue;
    const words = command.replace(/^(?:ssh -t \S+ )?(?:sudo )?bzzz | [<>]+ \S+$/g, '').split(' ');
    expect(await usageError(words), command).toBeUndefined();
  }
  const warnings = stepWarnings(steps).map(sentenceOf);
  expect(warnings[6]).toMatch(/^step 7 of \d+, on attic: .*2 tokens.*: run `sudo bzzz resume`$/);
});

it('replaces the warnings about a lost host, but not those about another outage', () => {
  const idsWith = (steps: StepFacts, ...online: readonly string[]) => {
    const present = new Map(online.map((name) => [name, 'signs'] as const));
    const facts = {
      ...QUIET_FACTS,
      notInSnapshot: ['ca'],
      hosts: [attic, cellar, shed].map((name) => ({
        ...{ peerId: name, name, isSelf: name === attic, isVoter: true },
        isDown: !present.has(name),
      })),
      keys: memoizedAvailability()([assessedKey('ca')], attic, present).keys,
    } as unknown as RiskFacts;
    const explained = { ...remainingSteps(steps), isRestoring: () => false };
    return risksOf(facts, explained).map(({ id }) => id);
  };
  expect(idsWith(factsOf(), attic, cellar)).toEqual(['member-away', 'key-no-spare', 'no-backup']);
  expect(idsWith(factsOf({}, shed), attic, cellar)).toEqual(['no-backup']);
  expect(idsWith(factsOf({}, shed), attic)).toEqual([
    'member-away',
    'key-cannot-sign',
    'no-backup',
  ]);
});

it.each([
  ['`--hosts` omitted it', {}, true, true],
  ['it may not vote, so `--hosts` may have listed it', { noVoter: true }, true, false],
  ['it has returned', { hasReturned: true }, true, false],
  ['the recoveries of the roster and the keys dropped it', { wasVoter: true }, false, true],
  ['it still holds a key', { wasVoter: true, sharesKey: true }, false, false],
  ['it never was a voter', {}, false, false],
])('a host that a recovery left out: %s', (_, changes, wasRestored, isLost) => {
  const host = { wasVoter: false, noVoter: false, hasReturned: false, sharesKey: false };
  expect(isDeclaredLost({ ...host, ...changes }, { wasRestored, holdsKey: true })).toBe(isLost);
});
