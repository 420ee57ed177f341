/** The production checklist of `bzzz doctor`, and the checks that each host contributes. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { User } from '../../../src/access/types.ts';
import type { KeyId } from '../../../src/base/brands.ts';
import { newRules } from '../../../src/mpc/policy/formats/new-rules.ts';
import { parseRule } from '../../../src/mpc/policy/formats/rule-text.ts';
import type { HostGap } from '../../../src/net/diagnostics/types.ts';
import { hostGaps } from '../../../src/node/host-gaps.ts';
import {
  type ChecklistFacts,
  type ChecklistKey,
  checklistNotes,
  missingProgramWarnings,
} from '../../../src/status/doctor/checklist.ts';
import { notesOf } from '../../../src/status/doctor/notes.ts';
import { unlimitedKeys } from '../../../src/status/doctor/unlimited-keys.ts';
import { admin, firstList, user } from '../../access/support.ts';
import { running } from './facts.ts';

const NAMES = ['attic', 'cellar', 'shed'];
type Gaps = Readonly<Record<string, readonly HostGap[] | undefined>>;

const listOf = (...users: User[]) => firstList(users).list;
const hosts = (gaps: Gaps, names = NAMES) => ({
  hosts: names.map((name) => ({ peerId: name, name, gaps: name in gaps ? gaps[name] : [] })),
});
const key = (name: string, changes: Partial<ChecklistKey> = {}): ChecklistKey => ({
  name,
  isGuarded: true,
  needsRefresh: false,
  isRefreshable: true,
  holders: NAMES,
  threshold: 2,
  needsProgram: false,
  ...changes,
});

const SAFE: ChecklistFacts = {
  isHardened: true,
  isListInUse: false,
  accessList: listOf(admin('ada'), admin('max')),
  keys: [key('release')],
  unverifiedKeys: [],
  unlimitedKeys: [],
  ...hosts({}),
};

/** Leaves out the note that every cluster with recovery keys has. */
const lines = (changes: Partial<ChecklistFacts>): readonly string[] =>
  checklistNotes({ ...SAFE, ...changes })
    .filter(({ id }) => id !== 'snapshots-on-site')
    .map(({ id, text, remedy }) => `${id} | ${text} | ${remedy}`);

it('asks a safe cluster only for an off-site copy, until that is silenced', () => {
  const { node } = running({ checklistNotes: checklistNotes(SAFE) });
  expect(notesOf(node!).map(({ id }) => id)).toEqual(['snapshots-on-site']);
  expect(notesOf(node!, ['snapshots-on-site'])).toEqual([]);
});

it.each<[string, Partial<ChecklistFacts>, RegExp]>([
  [
    'user-without-owner',
    {
      accessList: listOf(
        admin('ada'),
        admin('max'),
        user('ci', {
          credentials: [{ type: 'oidc', issuer: 'https://ci.test', claims: [['ref', 'main']] }],
        }),
      ),
    },
    /log in as ci, .* `bzzz user edit ci --remove-credential https:..ci.test --issuer /,
  ],
  [
    'key-unverified',
    { unverifiedKeys: ['b', 'a'].map((name) => ({ name, holders: ['mole'] })) },
    /\| 2 keys \(a, b\) are not verified, because mole held .*trusted_former_hosts.*key forget ID/,
  ],
  ['no-access-list', { accessList: undefined }, /bzzz access init/],
  ['single-admin', { accessList: listOf(admin('ada'), user('bob')) }, /--admin`$/],
  [
    'single-admin',
    { accessList: listOf(admin('ada'), { ...admin('max'), expires: 9e12 }) },
    /only one/,
  ],
  [
    'key-unguarded',
    { keys: [key('release'), key('tls', { isGuarded: false })] },
    /\| key tls is not guarded.*key rules tls --guard/,
  ],
  [
    'key-needs-refresh',
    { keys: [key('a', { needsRefresh: true, isRefreshable: false })] },
    /\| run `bzzz key show a`/,
  ],
  [
    'key-needs-refresh',
    { keys: [key('b', { needsRefresh: true }), key('a', { needsRefresh: true }), key('c')] },
    /\| 2 keys \(a, b\) are not protected.*key refresh NAME/,
  ],
  [
    'no-recovery-keys',
    {
      ...hosts({ shed: ['no-recovery-keys'] }),
      keys: [key('a'), key('b', { holders: ['attic'] })],
    },
    /list on shed, .* key a is not protected/,
  ],
  [
    'snapshots-manual',
    hosts({ cellar: ['snapshots-manual'], shed: ['snapshots-manual'] }),
    /off on cellar, shed \|/,
  ],
  ['snapshots-manual', hosts({ cellar: undefined, shed: ['snapshots-manual'] }), /off on shed \|/],
  ['no-passphrase', hosts({ shed: ['no-passphrase'], attic: ['no-passphrase'] }), /attic, shed,/],
  ['passphrase-on-disk', hosts({ cellar: ['passphrase-on-disk'] }), /disk of cellar,/],
  ['plain-identity', hosts({ cellar: ['plain-identity'] }), /of cellar,/],
])('reports %s', (id, changes, text) => {
  expect(lines(changes).map((line) => line.split(' | ')[0])).toEqual([id]);
  expect(lines(changes)[0]).toMatch(text);
});

it('leaves the unverified keys to `bzzz harden` until the cluster is hardened', () => {
  expect(lines({ isHardened: false, unverifiedKeys: [{ name: 'a', holders: ['x'] }] })).toEqual([]);
});

it.each([true, false])(
  'warns of an unguarded key only if there are users (%s), unless ignored',
  (hasUsers) => {
    const accessList = hasUsers ? SAFE.accessList : undefined;
    const keys = [key('open', { isGuarded: false })];
    const { node } = running({ checklistNotes: checklistNotes({ ...SAFE, accessList, keys }) });
    const warnings = (...ignored: 'key-unguarded'[]) =>
      notesOf(node!, ignored).flatMap(({ id, level }) => (level ? id : []));
    expect(warnings()).toEqual(hasUsers ? ['key-unguarded'] : []);
    expect(warnings('key-unguarded')).toEqual([]);
  },
);

it('is content with two hosts that save snapshots, or with the only host', () => {
  expect(lines(hosts({ shed: ['snapshots-manual'] }))).toEqual([]);
  expect(lines(hosts({}, ['attic']))).toEqual([]);
});

it('leaves a list that is missing only on this host to its finding', () => {
  expect(lines({ accessList: undefined, isListInUse: true })).toEqual([]);
});

it('has one note of each kind for a new cluster with 1,000 keys, equal on every host', () => {
  const gaps = ['no-passphrase', 'no-recovery-keys'] as const;
  const facts = {
    isHardened: false,
    accessList: undefined,
    isListInUse: false,
    unverifiedKeys: [],
    unlimitedKeys: [],
    keys: Array.from({ length: 1_000 }, (_, i) => key(`k${i}`, { isGuarded: false })),
    ...hosts({ attic: gaps, cellar: gaps, shed: gaps }),
  };
  const notes = checklistNotes(facts);
  expect(notes.map(({ id }) => id)).toEqual([
    ...['no-access-list', 'key-unguarded', 'no-recovery-keys', 'no-passphrase'],
  ]);
  expect(notes[1]?.text).toContain(' and 990 more)');
  const reversed = { keys: facts.keys.toReversed(), hosts: facts.hosts.toReversed() };
  expect(checklistNotes({ ...facts, ...reversed })).toEqual(notes);
});

describe('policy programs', () => {
  const without = (...names: string[]) =>
    hosts(Object.fromEntries(names.map((name) => [name, ['no-policy-program']])));
  const required = { keys: [key('pay', { needsProgram: true })] };
  const findings = (changes: Partial<ChecklistFacts>) =>
    missingProgramWarnings({ ...SAFE, ...changes }).map(({ text }) => text);

  it('are reported if only some holders have one', () => {
    expect(lines(without(...NAMES))).toEqual([]);
    expect(lines({ ...without('shed'), keys: [key('a', { holders: ['attic'] })] })).toEqual([]);
    expect(lines(without('cellar', 'shed')).join()).toMatch(
      /^no-policy-program .* not on cellar, shed .*key rules release --require-policy-program/,
    );
  });

  it('are not assumed on a host that cannot report their absence', () => {
    const all = without('cellar', 'shed').hosts;
    expect(lines({ hosts: all.map((host) => ({ ...host, isPreviousRelease: true })) })).toEqual([]);
  });

  it('are a finding if a key requires them, and too few holders have one', () => {
    expect(findings({ ...required, ...without('shed') })).toEqual([]);
    expect(lines({ ...required, ...without('shed') }).join()).toContain('not on shed');
    expect(findings(without(...NAMES))).toEqual([]);
    expect(findings({ ...required, ...without('cellar', 'shed') })).toEqual([
      'key pay is unusable, because the required policy program is not set on cellar, shed',
    ]);
  });
});

describe('a wallet key without limits', () => {
  type Wallet = Parameters<typeof unlimitedKeys>[0][number];
  const ID = 'a1'.repeat(32) as KeyId;
  const owner = { prefix: 'w-', user: 'shop', request: '' };
  const BASE: Wallet = {
    name: 'w-1',
    keyId: ID,
    suite: 'ecdsa-secp256k1',
    guard: { approvals: 0 },
  };
  const OWNED = { ...BASE, owner };
  const SOLANA = { ...OWNED, suite: 'ed25519' } as const;
  const [ADDRESS, MINT] = [`0x${'11'.repeat(20)}`, 'EPjFWdd5AufqSSqeM2qN1xzybapC8G4wEGGkZwyTDt1v'];
  const ruled = (wallet: Wallet, ...rules: string[]): Wallet => ({
    ...wallet,
    allow: rules.map((rule) => parseRule(rule)),
  });
  const find = (keys: readonly Wallet[], shop: Partial<User> = {}) => {
    const users = [admin('ada'), user('shop', { may: ['keys:w-'], ...shop })];
    return unlimitedKeys(keys, { ...listOf(admin('ada')), users, keys: [['w-1', ID]] }, 1_000);
  };
  const TOKENS = `eth-tx:to=${ADDRESS},call=0xa9059cbb,token-amount=5`;
  const SPL = `sol-tx:value=0,token=${MINT}`;

  it.each<[string, boolean, Wallet, Partial<User>?]>([
    ['no rules', true, OWNED],
    ['a limit on each payment', true, ruled(OWNED, 'eth-tx:value=1ether')],
    ['a total', false, ruled(OWNED, 'eth-tx:total=1ether/24h')],
    ['total=any', true, ruled(OWNED, 'eth-tx:total=any')],
    ['a total in one of two rules', true, ruled(OWNED, 'eth-tx:total=1ether/24h', 'eth-tx')],
    ['approvals in its rule', false, ruled(OWNED, 'eth-tx:approvals=1')],
    ['approvals for every request', false, { ...OWNED, guard: { approvals: 1 } }],
    ['a required program', false, { ...OWNED, limits: { policyProgram: true } }],
    ['listed recipients, but unlimited fees', true, ruled(OWNED, `eth-tx:to=${ADDRESS}`)],
    ['a listed token contract', true, ruled(OWNED, `${TOKENS},total=1ether/24h`)],
    [
      'listed token recipients',
      false,
      ruled(OWNED, `${TOKENS},token-to=${ADDRESS},total=1ether/24h`),
    ],
    ['a token total', false, ruled(OWNED, `${TOKENS},token-total=9/24h,total=1ether/24h`)],
    ['only messages', false, ruled(OWNED, 'eth-message')],
    ['any typed data', true, ruled(OWNED, 'eth-typed')],
    ["the user's total", false, OWNED, { allow: [['w-1', 'eth-tx:total=1ether/24h']] }],
    ["the user's limit on each payment", true, OWNED, { allow: [['w-1', 'eth-tx:value=1ether']] }],
    ['an expired user', false, OWNED, { expires: 1 }],
    ['no user', false, BASE],
    ['a user with sign:KEY', true, BASE, { may: ['sign:w-1'] }],
    ['no guard', true, { name: 'w-1', keyId: ID, suite: 'secp256k1-tr' }],
    ['an owned Ed25519 key', true, SOLANA],
    ['an ordinary Ed25519 key', false, { ...BASE, suite: 'ed25519' }, { may: ['sign:w-1'] }],
    ['an SSH rule', false, ruled(SOLANA, 'ssh')],
    ['raw messages of the key itself', false, ruled(SOLANA, 'raw')],
    ['raw messages of accounts', true, ruled(SOLANA, 'raw:path=m/0/*')],
    ['to=any', true, ruled(SOLANA, 'sol-tx:to=any')],
    ['a token total, but none for fees', true, ruled(SOLANA, `${SPL},token-total=9/24h`)],
    [
      'only tokens to listed recipients',
      false,
      ruled(SOLANA, `${SPL},token-to=${MINT},total=1sol/24h`),
    ],
    ['another suite', false, { ...OWNED, suite: 'ecdsa-p256' }],
  ])('with %s: %s', (_name, isReported, wallet, shop) => {
    expect(find([wallet], shop)).toHaveLength(Number(isReported));
  });

  it.each(['ecdsa-secp256k1', 'secp256k1-tr', 'ed25519'] as const)(
    'is limited by the suggested rule for %s',
    (suite) => {
      const examples = find([{ ...OWNED, suite }]).map(({ example }) => example);
      expect(find([{ ...OWNED, suite, allow: newRules(examples, suite) }])).toEqual([]);
    },
  );

  it('makes one short note for 10,000 keys, which can be ignored', () => {
    const keys = Array.from({ length: 10_000 }, (_, i) => ({ ...OWNED, name: `w-${i}` }));
    const facts = { ...SAFE, unlimitedKeys: find(keys) };
    const [line = '', ...others] = lines(facts);
    expect([others, line.length < 600]).toEqual([[], true]);
    expect(line).toMatch(/10000 keys .* by user shop .*user edit shop --allow 'w-0=eth-tx:/);
    const { node } = running({ checklistNotes: checklistNotes(facts) });
    expect(notesOf(node!, ['key-unlimited', 'snapshots-on-site'])).toEqual([]);
  });
});

describe("a host's own gaps", () => {
  const AUTOMATIC = { hasRecoveryList: true, isAutomatic: true, hasPolicyProgram: true };
  function directory(parent: string): string {
    const dir = mkdtempSync(join(parent, 'bzzz-gaps-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    return dir;
  }
  const gapsWith = (dataDir: string, keyPassphraseFile: string) =>
    hostGaps({ dataDir, keyPassphraseFile }, AUTOMATIC);

  it('include a missing passphrase, and one reason for missing snapshots', async () => {
    const files = { dataDir: '/nowhere', keyPassphraseFile: undefined };
    const gaps = (hasRecoveryList: boolean) =>
      hostGaps(files, { ...AUTOMATIC, hasRecoveryList, isAutomatic: false });
    expect(await gaps(false)).toEqual(['no-passphrase', 'no-recovery-keys']);
    expect(await gaps(true)).toEqual(['no-passphrase', 'snapshots-manual']);
  });

  it('include a passphrase file beside the data, but not a pipe or a deleted file', async () => {
    const dir = directory(tmpdir());
    writeFileSync(join(dir, 'file'), 'secret');
    execFileSync('mkfifo', [join(dir, 'pipe')]);
    expect(await gapsWith(dir, join(dir, 'file'))).toEqual(['passphrase-on-disk']);
    expect(await gapsWith(dir, join(dir, 'pipe'))).toEqual([]);
    expect(await gapsWith(dir, join(dir, 'deleted'))).toEqual([]);
  });

  it('include a passphrase file that cannot be examined', async () => {
    const dir = directory(tmpdir());
    symlinkSync('loop', join(dir, 'loop'));
    expect(await gapsWith(dir, join(dir, 'loop'))).toEqual(['passphrase-on-disk']);
  });

  it('include a systemd credential only if no TPM protects it', async () => {
    const gaps = (name: string) => gapsWith('/nowhere', `/run/credentials/test.service/${name}`);
    expect(await gaps('disk-passphrase-0a')).toEqual(['passphrase-on-disk']);
    expect(await gaps('tpm-passphrase-0a')).toEqual([]);
  });

  it.skipIf(!existsSync('/dev/shm'))('tell memory from another file system on disk', async () => {
    const inMemory = directory('/dev/shm');
    writeFileSync(join(inMemory, 'file'), 'secret');
    expect(await gapsWith(import.meta.dirname, join(inMemory, 'file'))).toEqual([]);
    expect(await gapsWith(inMemory, process.execPath)).toEqual(['passphrase-on-disk']);
  });
});
