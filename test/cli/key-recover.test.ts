/** `key recover`: what the operator must confirm, and how several keys are handled. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { KEY, PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from './harness.ts';

let h: Harness;
beforeEach(async () => {
  h = await Harness.start();
});
afterEach(() => h.stop());

const PLAN = 'ab'.repeat(32);
const recover = (line: string, input?: string) =>
  inProcess(['key', 'recover', '--participants', PEER_B, ...line.split(' ')], {
    home: h.dir,
    env: { BZZZ_CONTROL_SOCKET: h.path },
    ...(input && { input, terminal: true }),
  });
const consents = () => h.node.calls.filter(([name]) => name === 'recoverKey');

describe('key recover', () => {
  it.each(['--json', 'release --all', 'release --passphrase-file pass', 'release --yes other'])(
    'rejects %s',
    async (line) => {
      expect(await recover(line)).toMatchObject({ code: 2 });
      expect(consents()).toEqual([]);
    },
  );

  it("accepts another host's rules only at the prompt or with their plan", async () => {
    const { reviewRecovery } = h.node;
    h.node.set('reviewRecovery', async (...args) => {
      const review = await reviewRecovery(...args);
      return {
        ...review,
        changesRules: true,
        localConfig: { ...review.config, policy: 'approve' },
      };
    });
    for (const line of ['release', 'release --yes release', `release --plan ${'cd'.repeat(32)}`])
      expect((await recover(line)).stderr).toMatch(
        /auto; was approve[\s\S]*denied or abandoned[\s\S]*would change the rules/,
      );
    expect(await recover('release --dry-run -q')).toMatchObject({ code: 0, stdout: `${PLAN}\n` });
    expect(consents()).toEqual([]);
    expect(await recover(`release --plan ${PLAN}`)).toMatchObject({ code: 0 });
    expect(await recover('release', 'release\n')).toMatchObject({ code: 0 });
    expect(consents().map((call) => JSON.stringify(call).includes(PLAN))).toEqual([true, true]);
  });

  it('fails until the other participants have consented', async () => {
    h.node.set('recoverKey', async () => ({ state: 'waiting', waitingFor: [PEER_B], key: KEY }));
    const { code, stderr } = await recover('release');
    expect([code, stderr]).toEqual([6, expect.stringContaining('run this on each of those hosts')]);
    const json = await recover('release --json');
    expect(JSON.parse(json.stdout).error.details).toMatchObject({ waitingFor: [PEER_B] });
  });

  it('warns about participants that do not hold the key', async () => {
    expect((await recover('release')).stderr).not.toContain('warning');
    const { reviewRecovery } = h.node;
    h.node.set('reviewRecovery', async (...args) => {
      const review = await reviewRecovery(...args);
      const config = {
        ...review.config,
        parties: [{ peerId: PEER_B, index: 1, role: 'persistent' as const }],
      };
      return { ...review, config, localConfig: { ...config, parties: [] } };
    });
    expect((await recover('release')).stderr).toContain('will be added to the holders');
  });

  it.each([
    ['ecdsa-secp256k1', true],
    ['ed25519', false],
  ] as const)('says whether a rule of a %s key allows every path', async (suite, isEvery) => {
    const { reviewRecovery } = h.node;
    h.node.set('key', () => ({ ...KEY, suite }));
    h.node.set('keys', () => [{ ...KEY, suite }]);
    h.node.set('reviewRecovery', async (...args) => {
      const review = await reviewRecovery(...args);
      return { ...review, config: { ...review.config, allow: [{ form: 'raw', limits: [] }] } };
    });
    const { stdout, stderr } = await recover('release --dry-run');
    const notices = ['raw at EVERY path', 'raw allows every path'];
    expect(notices.map((text) => (stdout + stderr).includes(text))).toEqual([isEvery, isEvery]);
  });

  it('refuses any plan but the one in --plan', async () => {
    const { stderr } = await recover(`release --plan ${'cd'.repeat(32)}`);
    expect(stderr).toContain('does not match --plan');
    expect(consents()).toEqual([]);
  });

  it('lets a script add a holder only by its peer ID or with the plan', async () => {
    const { reviewRecovery } = h.node;
    const party = (peerId: string) => ({ peerId, index: 1, role: 'persistent' as const });
    let added = 'the host that took the name';
    h.node.set('keys', () => [{ ...KEY, parties: [party(PEER_B)] }]);
    h.node.set('reviewRecovery', async (...args) => {
      const review = await reviewRecovery(...args);
      const config = { ...review.config, parties: [party(added)] };
      return { ...review, sources: [added], config, localConfig: { ...config, parties: [] } };
    });
    expect((await recover('release --yes release')).stderr).toContain('new or renamed host');
    added = PEER_B;
    expect((await recover('--all --yes all')).stderr).toContain('new or renamed host');
    expect(consents()).toEqual([]);
    expect(await recover('release')).toMatchObject({ code: 0 });
    expect(await recover(`--all --plan ${PLAN}`)).toMatchObject({ code: 0 });
  });

  it('does not let a renamed holder stand in for another in a script', async () => {
    const { reviewRecovery } = h.node;
    const [impostor, victim] = ['impostor', 'victim'];
    const firstNames: Record<string, string> = { [impostor]: 'another name' };
    h.node.set('reviewRecovery', async (...args) => {
      const review = await reviewRecovery(...args);
      const heldBy = (...peers: string[]) => ({
        ...review.config,
        parties: peers.map((peer) => ({
          peerId: peer,
          index: 1,
          role: 'persistent' as const,
        })),
      });
      return {
        ...review,
        firstNames,
        config: heldBy(impostor),
        localConfig: heldBy(impostor, victim),
      };
    });
    expect((await recover('release')).stderr).toContain('new or renamed host');
    expect(consents()).toEqual([]);
    // The command line names its participant with this text.
    firstNames[impostor] = PEER_B;
    expect(await recover('release')).toMatchObject({ code: 0 });
  });

  it('warns about holders that are left out', async () => {
    const { reviewRecovery } = h.node;
    h.node.set('reviewRecovery', async (...args) => {
      const review = await reviewRecovery(...args);
      const config = { ...review.config, parties: [] };
      const parties = [{ peerId: PEER_B, index: 1, role: 'persistent' as const }];
      return { ...review, config, localConfig: { ...config, parties } };
    });
    expect((await recover('release')).stderr).toContain('will no longer hold the key');
  });

  it('with --all, continues after a key that cannot be recovered, and then fails', async () => {
    const held = { ...KEY, parties: [{ peerId: PEER_B, index: 1, role: 'persistent' as const }] };
    const lost = { ...held, name: 'lost', keyId: '11'.repeat(32) };
    h.node.set('keys', () => [
      lost,
      { ...held, status: 'retired' },
      { ...held, parties: [] },
      held,
    ]);
    const { reviewRecovery } = h.node;
    h.node.set('reviewRecovery', async (request) => {
      if (request.key === lost.keyId) throw new BzzzError('INSUFFICIENT_PARTIES', 'too few shares');
      return reviewRecovery(request);
    });
    expect((await recover('--all --dry-run')).stderr).toContain('cannot recover 1 of 2 keys');
    const { code, stdout, stderr } = await recover('--all --yes all');
    expect(code).not.toBe(0);
    expect(stdout).toContain('Key release is recovered');
    expect(stderr).toMatch(/cannot recover 1 of 2 keys[\s\S]*lost: too few shares/);
    expect(consents()).toHaveLength(1);
  });
});

it('key ls warns about an unusable key, and keeps its table as it is', async () => {
  const list = () =>
    inProcess(['key', 'ls'], { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });
  const { stdout } = await list();
  const redundancy = { state: 'unusable', verified: 1, spare: -1, holders: [] } as const;
  h.node.set('keys', () => [{ ...KEY, redundancy }]);
  const stderr = expect.stringMatching(
    /^warning: key release: .*cannot sign: needs 1 more holder; see `bzzz key show release`\n$/,
  );
  expect(await list()).toMatchObject({ code: 0, stdout, stderr });
});
