/** The configuration of a managed CA, and what follows from its history. */
import { expect, it } from 'vitest';
import { acmeRulesOf, managedKeyOf } from '../../../src/ca/managed-key.ts';
import { DAY_MS } from '../../../src/ca/types.ts';
import { type CaJson, caFromJson, configToJson } from '../../../src/mpc/ca-json.ts';
import { checkPlan, planRecovery } from '../../../src/mpc/certificate/recovery.ts';
import { resolutionObstacle } from '../../../src/mpc/certificate/resolution.ts';
import { CHANGE_TOPIC, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { validateCa } from '../../../src/mpc/policy/ca-config.ts';
import { parseRules } from '../../../src/mpc/policy/formats/rule-text.ts';
import { configWarnings } from '../../../src/mpc/policy/formats/warnings.ts';
import { checkKeygen } from '../../../src/mpc/policy/policy.ts';
import { planKey } from '../../../src/mpc/protocols/dkg/plan-key.ts';
import { changeDetails } from '../../../src/mpc/review/change.ts';
import { signPlan } from '../../../src/mpc/runtime/plan.ts';
import type { KeyConfig } from '../../../src/mpc/types.ts';
import type { SuiteName } from '../../../src/threshold/suite-names.ts';
import { leafCertificate } from '../../support/x509-bytes.ts';
import { ACME_RULE, authorityOf, ca, MANUAL_RULE, start } from './ca-fixture.ts';
import { clusterId, forever } from './cluster.ts';
import { consented, converged, entryAt, idsOf, key } from './key-fixture.ts';
import { propose } from './users-fixture.ts';

interface Case extends Partial<Pick<KeyConfig, 'policy' | 'guard'>> {
  readonly suite?: SuiteName;
  readonly rules?: readonly string[];
  readonly json?: CaJson | null;
}

const BAD_URLS = [
  '',
  'http://ca.lab',
  'https://ca.lab/x',
  'https://10.0.0.1',
  'https://[::1]',
  'https://*.lab',
  'https://a@ca.lab',
];

it.each<[Case, string]>([
  [{ suite: 'ecdsa-secp256k1' }, 'cannot be managed CAs'],
  [{ rules: [] }, 'needs signing rules'],
  [{ rules: [MANUAL_RULE, 'jws:max=1h'] }, 'only x509 rules'],
  [{ rules: ['ssh'], json: { kind: 'ssh' } }, 'only ssh-cert rules'],
  [{ rules: ['x509:dns=a.lab'] }, 'needs max'],
  [{ rules: ['x509:max=1d,max=any'] }, 'needs max'],
  [{ json: { ...ca, subject: '3000' } }, 'empty or malformed'],
  ...BAD_URLS.map((url): [Case, string] => [{ json: { ...ca, url } }, 'invalid CA URL']),
  [{ json: null }, 'with a URL'],
  [{ json: { ...ca, url: undefined } }, 'with a URL'],
  [{ rules: ['x509:max=1d,acme=any'] }, 'must list its names'],
  [{ policy: 'approve' }, 'cannot serve ACME'],
  [{ guard: { approvals: 1 } }, 'cannot serve ACME'],
])(
  'rejects the configuration %j',
  ({ suite = 'ed25519', rules = [ACME_RULE], json = ca, ...rest }, error) => {
    const config = { allow: parseRules(rules), ...(json && { ca: caFromJson(json) }), ...rest };
    expect(() => validateCa(suite, { policy: 'auto', ...config })).toThrow(error);
  },
);

it('warns about manual rules beside ACME rules, unless the key is guarded', () => {
  const both = parseRules([ACME_RULE, MANUAL_RULE]);
  expect(configWarnings(both)).toEqual([expect.stringContaining('without validation')]);
  expect(configWarnings(both, { approvals: 0 })).toEqual([]);
  expect(configWarnings(parseRules([ACME_RULE]))).toEqual([]);
});

it('offers ACME wildcards only with wildcard=yes and dns-01', () => {
  const allow = parseRules([
    MANUAL_RULE,
    ACME_RULE,
    `${ACME_RULE},wildcard=yes`,
    'x509:dns=*.lab,max=1m,acme=http-01,wildcard=yes',
  ]);
  const rules = acmeRulesOf({ allow, suite: 'ed25519', groupKey: new Uint8Array(32) });
  expect(rules.map((rule) => ['a.lab', 'a.b.lab', '*.lab'].filter(rule.allowsName))).toEqual([
    ['a.lab'],
    ['a.lab', '*.lab'],
    ['a.lab'],
  ]);
  expect(rules.map((rule) => rule.matches(leafCertificate(), Date.now()))).toEqual([
    true,
    true,
    false,
  ]);
  expect(rules[2]).toMatchObject({ challenges: ['http-01'], maxMs: 60_000 });
});

it('is validated by every holder of a new key', async () => {
  const { a, b } = await start();
  const { options, registry } = a.party.kinds.sign.context;
  const request = {
    name: 'new',
    suite: 'ed25519',
    threshold: 2,
    participants: idsOf([a, b]),
    ca,
    allow: [MANUAL_RULE],
  };
  const plan = () => planKey(request, () => false, options, a.deps);
  const { proposal } = plan().signed;
  const { body } = signPlan({ ...proposal, allow: parseRules(['x509']) }, proposal.parties, a.deps);
  expect(await propose(a, b, body)).toBe('BAD_REQUEST');
  expect(() =>
    checkKeygen({ ...proposal, imported: entryAt(a).key }, registry.policy, () => false),
  ).toThrow('imported shares');
  authorityOf(a).hasCapacity = () => false;
  expect(plan).toThrow('too many managed CAs');
});

it('lets holders accept no change but that of the URL', async () => {
  const { a, b } = await start({}, undefined, { consents: () => false });
  const { ca: _removed, ...plain } = entryAt(a).state.config;
  const moved = { ...ca, url: 'https://new.lab' };
  const others = [{ ...ca, root: '11'.repeat(32) }, moved].map((one) => ({
    ...plain,
    ca: caFromJson(one),
  }));
  const changes = [plain, ...others].map((config) => ({
    ...consented(entryAt(a).key, 0, config, [a]),
    denials: [],
  }));
  await a.deps.direct.request(b.peerId, CHANGE_TOPIC, encodeChanges(changes));
  expect(b.party.sessions.waiting().map(({ change }) => change?.after?.ca)).toEqual([moved]);
});

it('remembers the longest lifetime through a rule change and a reshare', async () => {
  const { a, b, c } = await start({ allow: [ACME_RULE] });
  await a.party.changeRules({ key, allow: [MANUAL_RULE] }, forever());
  await converged([a, b, c]);
  expect(
    (await a.party.changeKey({ key, threshold: 2, participants: idsOf([a, b]) }, forever())).ca,
  ).toEqual(ca);
  expect(managedKeyOf(entryAt(a))).toMatchObject({
    isAdopted: false,
    longestLifetimeMs: 7 * DAY_MS,
  });
  expect(managedKeyOf(entryAt(a))).toBe(managedKeyOf(entryAt(a)));
});

it('shows an adoption to operators, and never undoes it', async () => {
  const { a, b } = await start({ ca: undefined });
  const old = entryAt(a).state;
  expect(managedKeyOf(entryAt(a))).toBeUndefined();
  await a.party.changeRules({ key, ca }, forever());
  const { state } = entryAt(a);
  expect(managedKeyOf(entryAt(a))).toMatchObject({ isAdopted: true, longestLifetimeMs: undefined });
  const change = { before: configToJson(old.config), after: configToJson(state.config) };
  expect(changeDetails({ ...change, suite: 'ecdsa-p256' }, String)).toMatchObject([
    { values: ['X.509 CA CN=Lab CA (permanent)', `URL ${ca.url}`] },
  ]);
  expect(resolutionObstacle(state, old)).toBe('managed');
  const recovery = planRecovery(
    idsOf([a, b]).map((peer) => ({ peer, current: old, source: old })),
    { clusterId },
  );
  expect(() => checkPlan(recovery, state, state, { clusterId })).toThrow('disagree');
});
