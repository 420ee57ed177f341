/**
 * Tests the features of keys in pairs, on real party services. Each row creates a key, makes one
 * change, and then tries some uses. A step either works or is refused by a documented rule. The key
 * must finally still enforce its controls, and work with its newest share.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import type { ErrorCode } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { ageRecipient } from '../../../src/formats/age-key.ts';
import type { StandardSuite } from '../../../src/formats/types.ts';
import { keyFromJson, publicFromJson } from '../../../src/mpc/keys/key-package.ts';
import { publicPem } from '../../../src/mpc/keys/public-formats.ts';
import { isDecryptionSuite, isFrostSuite } from '../../../src/threshold/suite-names.ts';
import { suiteOf } from '../../../src/threshold/suites/index.ts';
import { randomContent } from '../../dht/blocks-support.ts';
import { cover, pairsOf, product, type Row as RowOf } from '../../support/covering-array.ts';
import { forever, until } from './cluster.ts';
import { entryAt, key } from './key-fixture.ts';
import { type Controls, KeyWorld, refusalOf, SUITES, type Suite } from './pairs-fixture.ts';
import { shareCount } from './recovery-fixture.ts';

type Step = (world: KeyWorld) => Promise<unknown>;

const ORIGINS = {
  generated: (world) => world.generate(),
  imported: (world) => world.importPrivateKey(),
  'imported as shares': (world) => world.importShares(),
  reshared: (world) => world.generate().then(() => world.reshare()),
  recovered: (world) => world.generate().then(() => world.recover()),
} satisfies Record<string, Step>;

const CONTROLS = {
  'no control': () => ({}),
  guard: () => ({ guard: { approvals: 0 } }),
  approvals: () => ({ guard: { approvals: 1 } }),
  rules: (suite) => ({
    limits: { perMinute: 1_000 },
    ...(!isDecryptionSuite(suite) && { allow: ['raw'] }),
  }),
} satisfies Record<string, (suite: Suite) => Controls>;

const LARGE = randomContent('pairs', LIMITS.signMessageBytes + 1);

/** A rate limit is part of every change, so that the change is never empty. */
async function changeRules(world: KeyWorld, request: object, after: Controls): Promise<void> {
  const limits = { perMinute: 2_000 };
  await world.party.changeRules({ key, limits, ...request }, forever());
  world.controls = after;
  await world.settle();
  for (const { party } of world.holders) expect(party.key(key).limits?.perMinute).toBe(2_000);
}

/** The operations that leave the key as it is. */
const USES = {
  'sign on another host': (world) => world.perform(world.signature(), world.outsider),
  'sign a large message': (world) => world.perform(world.signature(LARGE), world.holders[0]),
  'encrypt and decrypt on another host': async (world) =>
    world.perform(await world.encrypted(), world.outsider),
  async 'verify a forgery'({ outsider }) {
    expect(outsider.party.verify(key, utf8Bytes('forged'), new Uint8Array(64).fill(1))).toBe(false);
  },
  async 'export the public key'({ outsider: { party }, suite, publicKey }) {
    if (suite === 'x25519')
      expect((await party.exportKey(key, 'age')).trim()).toBe(ageRecipient(publicKey));
    else if (suite === 'secp256k1-tr') {
      const { verifyingKey } = publicFromJson(await party.exportKey(key, 'zf-json'));
      expect(suiteOf(suite).publicKeyBytes(verifyingKey)).toEqual(publicKey);
    } else
      expect(await party.exportKey(key, 'pem')).toBe(publicPem(suite as StandardSuite, publicKey));
  },
  async 'export a share'({ holders: [, , holder], suite }) {
    const share = keyFromJson(await holder.party.exportShare(key));
    const { verifyingShares } = entryAt(holder).key;
    expect(suiteOf(suite).verifyingShareOf(share)).toEqual(verifyingShares[share.index - 1]);
  },
} satisfies Record<string, Step>;

const CHANGES = {
  async refresh(world) {
    const before = entryAt(world.spare).key;
    await world.party.changeKey({ key }, forever());
    await world.settle(before.epoch + 1);
    expect(entryAt(world.spare).key.verifyingShares).not.toEqual(before.verifyingShares);
  },
  reshare: (world) => world.reshare(),
  async repair(world) {
    const [, , lost] = world.holders;
    await lost.deps.keystore.dropActive(entryAt(lost).key.keyId);
    await lost.party.redundancy.check();
    await world.unlock(lost);
    await world.party.repairKey({ key, peer: lost.peerId }, forever());
    await world.settle();
  },
  async 'replace a lost host'(world) {
    const [, , lost] = world.holders;
    const hosts = [{ old: lost.peerId, new: world.spare.peerId }];
    await world.cluster.kill(lost);
    world.cluster.removed.add(lost.peerId);
    await world.unlock(world.spare);
    await world.swapHolder(async () => {
      for (const { party } of world.holders.slice(0, 2)) {
        const changes = party.replacements.plan(hosts).keys.flatMap((one) => one.changes);
        await party.replacements.approve(hosts, changes, { by: 'owner', reason: '' });
      }
      const isDone = () => world.party.replacements.plan(hosts).keys[0]?.state === 'done';
      await until('the replacement is done', isDone);
    });
  },
  recover: (world) => world.recover(),
  async 'restore a holder'(world) {
    await world.restore([world.holders[2]]);
    await world.settle();
  },
  async restart(world) {
    await world.restart(world.cluster.nodes);
    await world.settle();
  },
  'add signing rules': (world) =>
    changeRules(world, { allow: ['raw'] }, { ...world.controls, allow: ['raw'] }),
  'require approvals': (world) => {
    const guard = { approvals: 1 };
    return changeRules(world, { guard }, { ...world.controls, guard });
  },
  'remove the controls': (world) => changeRules(world, { guard: null, allow: null }, {}),
  async 'stop and start'(world) {
    const [, , host] = world.holders;
    const { use } = world;
    await host.party.stopKey(key);
    expect(await refusalOf(use.run(host, world.credentials(host, use)))).toBe('stopped');
    await host.party.startKey(key);
  },
  async retire(world) {
    const { nodes } = world.cluster;
    await world.party.retireKey({ key });
    await until('the key is retired', () => nodes.every((node) => entryAt(node).retirement));
    for (const host of world.holders) {
      const { use } = world;
      expect(await refusalOf(use.run(host, world.credentials(host, use)))).toBe('retired');
      await host.party.retireKey({ key, wipe: true });
      expect(shareCount(host)).toBe(0);
    }
  },
} satisfies Record<string, Step>;

const namesOf = <T extends object>(table: T) => Object.keys(table) as (keyof T & string)[];

const DIMENSIONS = {
  change: namesOf(CHANGES),
  origin: namesOf(ORIGINS),
  suite: namesOf(SUITES),
  control: namesOf(CONTROLS),
  recovery: ['no recovery keys', 'recovery keys'],
} as const;
type Row = RowOf<typeof DIMENSIONS>;

const STEPS: Readonly<Record<StepName, Step>> = { ...ORIGINS, ...CHANGES, ...USES };
type StepName = keyof typeof ORIGINS | keyof typeof CHANGES | keyof typeof USES;

interface Refusal {
  /** The first column of the rule's row in the manual. */
  readonly feature: string;
  readonly steps: readonly StepName[];
  readonly isRefusedFor: (suite: Suite) => boolean;
  readonly code: ErrorCode;
  /** The error must give this reason, and not that of an unrelated check. */
  readonly message: RegExp;
}

const MANUAL = new URL('../../../docs/concepts/threshold-signing.md', import.meta.url);
const REFUSALS: readonly Refusal[] = [
  {
    feature: 'Signing and verifying',
    steps: ['sign on another host', 'sign a large message', 'verify a forgery'],
    isRefusedFor: isDecryptionSuite,
    code: 'NOT_SUPPORTED',
    message: /cannot be used for signatures/,
  },
  {
    feature: 'Signing a message above 1 MiB',
    steps: ['sign a large message'],
    isRefusedFor: (suite) => suite !== 'ed25519',
    code: 'NOT_SUPPORTED',
    message: /larger than 1 MiB/,
  },
  {
    feature: 'Encrypting',
    steps: ['encrypt and decrypt on another host'],
    isRefusedFor: (suite) => !isDecryptionSuite(suite),
    code: 'NOT_SUPPORTED',
    message: /cannot encrypt/,
  },
  {
    feature: '`--allow` and `--max-message`',
    steps: ['add signing rules'],
    isRefusedFor: isDecryptionSuite,
    code: 'NOT_SUPPORTED',
    message: /cannot have/,
  },
  {
    feature: 'Exporting a share as a FROST key package',
    steps: ['export a share'],
    isRefusedFor: (suite) => !isFrostSuite(suite),
    code: 'NOT_SUPPORTED',
    message: /as a FROST key package/,
  },
  {
    feature: 'Importing shares',
    steps: ['imported as shares'],
    isRefusedFor: (suite) => !isFrostSuite(suite),
    code: 'UNSUPPORTED_SUITE',
    message: /unsupported ciphersuite/,
  },
  {
    feature: 'Importing a private key',
    steps: ['imported'],
    isRefusedFor: (suite) => suite === 'tdh2',
    code: 'NOT_SUPPORTED',
    message: /cannot be imported/,
  },
  {
    feature: "Exporting the public key in another tool's format",
    steps: ['export the public key'],
    isRefusedFor: (suite) => suite === 'tdh2',
    code: 'NOT_SUPPORTED',
    message: /cannot export/,
  },
];

const ruleFor = (step: StepName, suite: Suite): Refusal | undefined =>
  REFUSALS.find(({ steps, isRefusedFor }) => steps.includes(step) && isRefusedFor(suite));

/** The operations that a row can reach. */
function operationsOf({ origin, change, suite }: Row): readonly StepName[] {
  if (ruleFor(origin, suite)) return [];
  return change === 'retire' ? [change] : [change, ...namesOf(USES)];
}

/** The pairs that a step of a row tests, if it works or is refused as the rules say. */
function stepOf({ change: _, ...kind }: Row, name: StepName) {
  const { origin, suite } = kind;
  const isRefused = ruleFor(name, suite) !== undefined;
  if (name !== origin) return { name, isRefused, pairs: pairsOf({ operation: name, ...kind }) };
  return { name, isRefused, pairs: pairsOf(isRefused ? { origin, suite } : kind) };
}

/** Roughly proportional to the time that a row takes. */
const costOf = ({ origin, suite, recovery }: Row): number =>
  (suite === 'ecdsa-p256' ? 4 : suite === 'secp256k1-tr' ? 2 : 1) *
  (origin === 'reshared' || origin === 'recovered' ? 2 : 1) *
  (recovery === 'recovery keys' ? 1.5 : 1);

const CANDIDATES = product(DIMENSIONS)
  .toSorted((a, b) => costOf(a) - costOf(b))
  .map((row) => ({
    row,
    steps: [row.origin, ...operationsOf(row)].map((one) => stepOf(row, one)),
  }));
type PlannedStep = ReturnType<typeof stepOf>;

const pairsWhere = (steps: readonly PlannedStep[], isRefused: boolean): ReadonlySet<string> =>
  new Set(steps.flatMap((step) => (step.isRefused === isRefused ? step.pairs : [])));
const WORKING_PAIRS = pairsWhere(
  CANDIDATES.flatMap(({ steps }) => steps),
  false,
);

/** A refusal exercises little, so it counts only for a pair that cannot work. */
const countedPairs = ({ isRefused, pairs }: PlannedStep): readonly string[] =>
  isRefused ? pairs.filter((pair) => !WORKING_PAIRS.has(pair)) : pairs;

/** A row omits the uses that add no pair. */
const TABLE = cover(CANDIDATES, ({ steps }) => steps.flatMap(countedPairs)).map(
  ({ choice: { row, steps }, added }) => ({
    row,
    steps: steps.filter(
      (step) =>
        !(step.name in USES) ||
        countedPairs(step).some((pair) => pair.includes(step.name) && added.has(pair)),
    ),
  }),
);

describe('the table', () => {
  it('covers every pair, in a combination that works if there is one', () => {
    const { change, ...kinds } = DIMENSIONS;
    const all = product({ operation: [...change, ...namesOf(USES)], ...kinds }).flatMap(pairsOf);
    const steps = TABLE.flatMap((row) => row.steps);
    const [working, refused] = [pairsWhere(steps, false), pairsWhere(steps, true)];
    const missing = all.filter((pair) => !(WORKING_PAIRS.has(pair) ? working : refused).has(pair));
    expect(missing).toEqual([]);
  });

  it.each(REFUSALS)('has a documented error for: $feature', ({ feature, code }) => {
    const rows = readFileSync(MANUAL, 'utf8').split('\n');
    expect(rows.find((row) => row.startsWith(`| ${feature} |`))).toContain(`| \`${code}\` |`);
  });
});

const titleOf = ({ row, steps }: (typeof TABLE)[number]): string =>
  `${row.suite}, ${row.control}, ${row.recovery}: ${steps.map(({ name }) => name).join(', ')}`;

it.each(TABLE.map((one) => [titleOf(one), one] as const))('%s', async (_, { row, steps }) => {
  const { origin, change, suite, control, recovery } = row;
  const world = await KeyWorld.start(suite, CONTROLS[control](suite), recovery === 'recovery keys');
  for (const { name } of steps) {
    const rule = ruleFor(name, suite);
    if (rule === undefined) await STEPS[name](world);
    else {
      const error = { code: rule.code, message: expect.stringMatching(rule.message) };
      await expect(STEPS[name](world), name).rejects.toMatchObject(error);
    }
  }
  if (!ruleFor(origin, suite) && change !== 'retire') {
    await world.checkControls();
    await world.checkUsable();
  }
  expect(world.faults).toEqual([]);
});
