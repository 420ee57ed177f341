/** The steps of a passphrase change on the packaged service, against a model of systemd and the daemon. */
import { describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import {
  type Credential,
  credentialPath,
  type DropIn,
  formatDropIn,
  parseDropIn,
} from '../../src/cli/service/drop-in.ts';
import { changeServicePassphrase, type Service } from '../../src/cli/service/passphrase-change.ts';
import { sealCredential } from '../../src/cli/service/tpm.ts';

class Interrupted extends Error {}

class Host implements Service {
  text = '';
  /** The passphrase that encrypts the keys, or undefined for the key file. */
  keys: string | undefined;
  /** The number of the step before which the command is killed. */
  killAt = Number.POSITIVE_INFINITY;
  /** The credentials that the TPM no longer releases. */
  readonly locked = new Set<string>();
  failure: 'before' | 'after' | undefined;
  /** A `BZZZ_KEY_PASSPHRASE_FILE` that takes precedence over the drop-in's. */
  override: string | undefined;
  readonly #files = new Map<string, string>();
  #writes = 0;

  credential(passphrase: string): Credential {
    const made = { name: `tpm-passphrase-${this.#files.size}`, ciphertext: btoa(passphrase) };
    this.#files.set(credentialPath(made), passphrase);
    return made;
  }

  change(passphrase: string): Promise<void> {
    return changeServicePassphrase(this, this.credential(passphrase));
  }

  #step(): void {
    if (--this.killAt === 0) throw new Interrupted();
  }

  /** Starts the service from the text of the drop-in, as at boot. */
  boot() {
    const loaded = [...this.text.matchAll(/^SetCredentialEncrypted=(.+):/gm)].map(
      ([, name = '']) => name,
    );
    if (this.failure === 'before' || loaded.some((name) => this.locked.has(name))) return;
    const variable = (name: string) =>
      new RegExp(`^Environment=${name}=(.+)`, 'm').exec(this.text)?.[1];
    const read = (path: string | undefined) =>
      path === undefined || path === this.override
        ? path
        : loaded.some((name) => path.endsWith(`/${name}`))
          ? this.#files.get(path)
          : 'a missing file';
    const current = this.override ?? variable('BZZZ_KEY_PASSPHRASE_FILE');
    const next = variable('BZZZ_KEY_NEW_PASSPHRASE_FILE');
    if (read(current) !== this.keys && (next === undefined || read(next) !== this.keys)) return;
    if (next !== undefined) {
      this.keys = read(next);
      this.#writes++;
    }
    if (this.failure === 'after') return;
    const isNew = next !== undefined && next !== current;
    const origin = `env BZZZ_KEY_${isNew ? 'NEW_' : ''}PASSPHRASE_FILE`;
    return { key: 'keys.passphrase_file', value: next ?? current, origin };
  }

  readDropIn = async () => parseDropIn(this.text);
  canDecrypt = async ({ name }: Credential) => !this.locked.has(name);
  keysState = async () => `${this.#writes}`;
  stop = async () => this.#step();
  async writeDropIn(dropIn: DropIn) {
    this.#step();
    this.text = formatDropIn(dropIn);
  }
  async restart() {
    this.#step();
    return this.boot();
  }

  expectFinished(passphrase: string): void {
    expect(this.boot()).toBeDefined();
    expect(this.keys).toBe(passphrase);
    expect(this.text.match(/SetCredentialEncrypted|PASSPHRASE_FILE/g)).toHaveLength(2);
  }
}

async function hostWith(passphrase: string | undefined): Promise<Host> {
  const host = new Host();
  if (passphrase !== undefined) await host.change(passphrase);
  return host;
}

/** @returns false if the change had fewer steps. */
async function interrupt(host: Host, step: number, passphrase: string): Promise<boolean> {
  host.killAt = step;
  const thrown = await host.change(passphrase).catch((error: unknown) => error);
  host.killAt = Number.POSITIVE_INFINITY;
  if (thrown !== undefined) expect(thrown).toBeInstanceOf(Interrupted);
  return thrown !== undefined;
}

describe.each([undefined, 'old'])('with the previous passphrase %s', (previous) => {
  it.each([true, false])(
    'the service starts after any two interruptions (reboot: %s)',
    async (reboots) => {
      let interrupted = 0;
      for (let first = 1; first <= 6; first++) {
        for (let second = 1; second <= 11; second++) {
          const host = await hostWith(previous);
          await interrupt(host, first, 'first');
          if (reboots) expect(host.boot(), `step ${first}`).toBeDefined();
          if (await interrupt(host, second, 'second')) interrupted++;
          expect(host.boot(), `steps ${first} and ${second}`).toBeDefined();
          await host.change('third');
          host.expectFinished('third');
        }
      }
      // A change has five steps, and completing an interrupted one takes five more.
      expect(interrupted).toBe(2 * 5 + 4 * 10);
    },
  );

  it('a start that fails before the keys change is undone', async () => {
    const host = await hostWith(previous);
    const before = parseDropIn(host.text);
    host.failure = 'before';
    await expect(host.change('new')).rejects.toThrow('the previous settings remain');
    expect(parseDropIn(host.text)).toEqual(before);
  });

  it('a start that fails after the keys have changed keeps the new passphrase', async () => {
    const host = await hostWith(previous);
    host.failure = 'after';
    await expect(host.change('new')).rejects.toThrow('unfinished');
    await expect(host.change('newer')).rejects.toThrow('unfinished');
    host.failure = undefined;
    expect(host.boot()).toBeDefined();
    expect(host.keys).toBe('new');
  });
});

it('a passphrase file that another drop-in sets does not lock the host out', async () => {
  const host = new Host();
  host.override = host.keys = '/etc/bzzz/passphrase';
  await expect(host.change('new')).rejects.toThrow('overrides BZZZ_KEY_PASSPHRASE_FILE');
  expect(host.boot()).toBeDefined();
  host.override = undefined;
  await host.change('new');
  host.expectFinished('new');
});

it.each([1, 2, 3, 4, 5])(
  'the offline copy replaces a credential that the TPM refuses, after a typo and a kill at step %i',
  async (step) => {
    const host = await hostWith('right');
    host.locked.add('tpm-passphrase-0');
    const before = host.text;
    await expect(host.change('typo')).rejects.toMatchObject({
      hint: expect.stringContaining('offline copy'),
    });
    expect(host.text).toBe(before);
    expect(await interrupt(host, step, 'typo')).toBe(true);
    await host.change('right');
    host.expectFinished('right');
  },
);

it.each([
  ['tpm', true, '-firmware\n+driver', /^tpm$/],
  ['disk', false, '-driver', /^disk$/],
  ['tpm', false, '-firmware\n+driver\n-libraries', /^failed: .*cannot load its TPM libraries/],
  ['tpm', false, '-driver\n-libraries', /^failed: .*no TPM 2.0 device/],
  ['tpm', false, '+driver', /^failed: lockout/],
] as const)(
  'seals to %s (TPM working: %s) with the support %j',
  async (protection, works, report, expected) => {
    const outcome = await sealCredential(protection, {
      support: async () => report,
      async encrypt(name) {
        if (works || name === 'disk') return { name, ciphertext: '' };
        throw new BzzzError('KEYSTORE_LOCKED', 'cannot encrypt', { why: 'lockout' });
      },
    }).then(
      ({ name }) => name,
      ({ why }) => `failed: ${why}`,
    );
    expect(outcome).toMatch(expected);
  },
);
