/** ECDSA keys with a delegate, whose operator supplies the share for each signature. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { keyFromJson } from '../../../../../src/mpc/keys/key-package.ts';
import { SigningSessions } from '../../../../../src/mpc/protocols/sign/sessions.ts';
import type { OtSetup } from '../../../../../src/threshold/dkls/ot-setup.ts';
import { reveal, Secret } from '../../../../../src/threshold/secret.ts';
import { must } from '../../../../threshold/dkls/parties.ts';
import { forever, type TestNode, takeShare, until } from '../../../service/cluster.ts';
import { allSetUp, corruptRound, EcdsaCluster, KEY, keyAt, setupsOf, sign } from './fixture.ts';

const DAY = 86_400_000;
const composition = { persistent: 2, delegate: 1 };
const hinting = (text: string) => ({ hint: expect.stringContaining(text) });

describe('an ECDSA key with a delegate', { timeout: 120_000 }, () => {
  let lab: EcdsaCluster;
  let [a, b, delegate] = [] as unknown as [TestNode, TestNode, TestNode];
  let share: string;

  async function exportShare(name: string): Promise<string> {
    const { party } = delegate;
    await until('the share', () =>
      party.keys().some((key) => key.name === name && key.status === 'active'),
    );
    return takeShare(party, name);
  }

  beforeAll(async () => {
    lab = await EcdsaCluster.start(
      { hosts: 4, holders: 3, threshold: 2, composition },
      { roles: ['persistent', 'persistent', 'delegate', 'observer'] },
    );
    [a, b, delegate] = [lab.node(0), lab.node(1), lab.node(2)];
    share = await exportShare(KEY);
  }, 120_000);
  beforeEach(async () => {
    lab.clockOffsetMs += 2 * DAY;
    await allSetUp([a, b, delegate]);
  }, 120_000);
  afterEach(() => {
    lab.cheats.clear();
    vi.restoreAllMocks();
  });
  afterAll(() => lab.cluster.stop());

  /** Runs `work`, and checks that the delegate then has neither its share nor a setup that it used. */
  async function leavingNoSecrets(work: () => Promise<unknown>): Promise<void> {
    const setups: OtSetup[] = [];
    const own = setupsOf(delegate);
    const portFor = own.portFor.bind(own);
    vi.spyOn(own, 'portFor').mockImplementation((key) => {
      const port = portFor(key);
      const borrow: typeof port.borrow = (...args) => {
        const loan = port.borrow(...args);
        setups.push(...(loan?.setups.values() ?? []));
        return loan;
      };
      return { ...port, borrow };
    });
    const open = vi.spyOn(SigningSessions.prototype, 'open');
    await work();
    await until(
      'the sessions',
      () => delegate.party.kinds.sign.context.registry.runningCount === 0,
    );
    expect(new Set(setups.map(({ isUsable }) => isUsable))).toEqual(new Set([false]));
    const { index } = must(keyAt(a).parties.find(({ role }) => role === 'delegate'));
    const shares = open.mock.calls.flatMap(([start]) =>
      start.share?.index === index ? start.share : [],
    );
    expect(shares).not.toEqual([]);
    for (const { signingShare } of shares) expect(() => reveal(signingShare)).toThrow();
  }

  it('exports the share once, in a file that is not a FROST key package', () => {
    expect(() => takeShare(delegate.party, KEY)).toThrow(
      expect.objectContaining(hinting('key reshare')),
    );
    expect(() => keyFromJson(share)).toThrow('unsupported ciphersuite');
  });

  it('signs concurrent requests with the file, also at a path', () =>
    leavingNoSecrets(async () => {
      const paths = ['m/0/1', 'm/0/2', 'm/7'];
      const all = await Promise.all(paths.map((path) => sign(delegate, 60_000, { share, path })));
      expect(all.flatMap(({ signers }) => signers)).toContain(delegate.peerId);
      expect(new Set(all.map(({ publicKey }) => publicKey)).size).toBe(3);
    }));

  it('is not asked first by other holders', async () => {
    expect(setupsOf(b).portFor(keyAt(b)).ranked().at(-1)).toBe(delegate.peerId);
    expect((await sign(delegate)).signers).not.toContain(delegate.peerId);
  });

  it('fails over from a signer that fails a check, and keeps excluding it', () =>
    leavingNoSecrets(async () => {
      const [, first] = setupsOf(delegate).portFor(keyAt(a)).ranked();
      const cheater = first === a.peerId ? a : b;
      lab.cheats.set(cheater.name, corruptRound(1));
      expect((await sign(delegate, 60_000, { share })).signers).not.toContain(cheater.peerId);
      expect(setupsOf(delegate).exclusionMs(cheater.peerId)).toBeGreaterThan(0);
    }));

  it('wipes its secrets after a timeout', () =>
    leavingNoSecrets(async () => {
      for (const { name } of [a, b])
        lab.cheats.set(name, (message) =>
          message.kind === 'round' ? { ...message, attempt: new Uint8Array(32) } : message,
        );
      await expect(sign(delegate, 700, { share })).rejects.toMatchObject({
        code: 'SESSION_EXPIRED',
      });
    }));

  it('needs the file for each signature while a holder is offline', async () => {
    await lab.cluster.kill(b);
    for (let i = 0; i < 2; i++)
      expect((await sign(delegate, 60_000, { share })).signers).toContain(delegate.peerId);
    for (const host of [a, delegate])
      await expect(sign(host, 300)).rejects.toMatchObject(hinting('--share'));
    await lab.cluster.boot(b);
  });

  it('gives hints that fit a delegate', async () => {
    const reshare = hinting(`bzzz key reshare ${KEY}`);
    const participants = [a.peerId, delegate.peerId];
    await expect(a.party.changeKey({ key: KEY }, forever())).rejects.toMatchObject(reshare);
    await expect(a.party.changeKey({ key: KEY, participants }, forever())).rejects.toMatchObject(
      reshare,
    );
    await expect(
      a.party.repairKey({ key: KEY, peer: delegate.peerId }, forever()),
    ).rejects.toMatchObject(reshare);
    await expect(sign(delegate, 9_000, { share: '{}' })).rejects.toMatchObject(
      hinting('bzzz key share'),
    );
    for (const digit of ['1', 'f']) {
      const changed = JSON.stringify({ ...JSON.parse(share), signing_share: digit.repeat(64) });
      await expect(sign(delegate, 9_000, { share: changed })).rejects.toMatchObject(
        hinting('intact copy'),
      );
    }
  });

  it('changes its rules', async () => {
    const request = { key: KEY, limits: { perMinute: 500 } };
    await Promise.all([a, b].map(({ party }) => party.changeRules(request, forever())));
    await until('the new rules', () => keyAt(delegate).limits?.perMinute === 500);
  });

  it('can be imported, with the delegate as a necessary signer', async () => {
    const request = {
      name: 'pair',
      suite: 'ecdsa-p256',
      threshold: 2,
      composition: { persistent: 1, delegate: 1 },
      ephemeral: true,
    };
    await a.party.importPrivateKey(request, new Secret(new Uint8Array(32).fill(7)), forever());
    const call = { key: 'pair', message: Uint8Array.of(1), fresh: false };
    const file = await exportShare('pair');
    await expect(a.party.sign(call, forever())).rejects.toMatchObject(hinting('--share'));
    const { signature } = await delegate.party.sign({ ...call, share: file }, forever());
    expect(a.party.verify('pair', call.message, Buffer.from(signature, 'hex'))).toBe(true);
  });

  it('can be reshared to persistent hosts, which invalidates the file', async () => {
    const request = { key: KEY, participants: [a.peerId, b.peerId] };
    await Promise.all([a, b].map(({ party }) => party.changeKey(request, forever())));
    await until('the new epoch', () => keyAt(delegate).epoch > 0);
    await sign(a);
    await expect(sign(delegate, 9_000, { share })).rejects.toMatchObject(
      hinting('without --share'),
    );
  });
});
