/**
 * Creates an Ed25519 key in memory, and adds it to the user's ssh-agent with a certificate and a
 * lifetime (RFC 9987). Some agents report success for requests that they misread, so only the
 * agent's list of identities counts as proof.
 * @module
 */
import { generateKeyPairSync, randomBytes, sign } from 'node:crypto';
import { realpath } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { agentIdentities, askAgent, isBzzzAgent } from '../../../auth/credentials/agent-keys.ts';
import { equalBytes } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { SshReader, SshWriter } from '../../../base/ssh-wire.ts';
import { sshFormat } from '../../../ca/ssh/format.ts';
import { RANDOM_BYTES, sshMessage } from '../../../ca/ssh/template.ts';
import { sshFingerprint, sshKeyBlob } from '../../../formats/ssh-key.ts';

const TYPE = { success: 6, remove: 18, unlock: 23, addConstrained: 25 } as const;
const CONSTRAIN_LIFETIME = 1;
const MAX_SECONDS = 2 ** 31 - 1;
const PROBE = { comment: 'bzzz probe', lifetimeMs: 10_000, usualMs: 1_000 } as const;
/** The default of sshd's `MaxAuthTries`. ssh offers the agent's keys in order. */
const ATTEMPTS = 6;

const unusable = (message: string, why?: string): BzzzError =>
  new BzzzError('BAD_USAGE', message, {
    ...(why !== undefined && { why }),
    hint: 'start an agent with `eval "$(ssh-agent)"`, or certify an existing key with --public-key FILE',
  });

const keptKey = (fingerprint: string): string =>
  `it keeps the unused key ${fingerprint}, which you must delete in the agent's own settings`;

const succeeds = async (path: string, request: SshWriter): Promise<boolean> =>
  (await askAgent(path, request)).u8() === TYPE.success;

const requestRemoval = (path: string, key: Uint8Array): Promise<boolean> =>
  succeeds(path, new SshWriter().u8(TYPE.remove).string(key));

/** Removes keys, and returns those that the agent may still have. */
async function remove(path: string, keys: readonly Uint8Array[]): Promise<readonly Uint8Array[]> {
  if (keys.length === 0) return [];
  for (const key of keys) await requestRemoval(path, key);
  const listed = await agentIdentities(path);
  return keys.filter((key) => listed?.some((one) => equalBytes(one.key, key)) ?? true);
}

/**
 * gpg-agent writes every key to disk, drops its certificate and cannot remove it, so it must not get
 * even a trial key. Behind a relay, it gives itself away by confirming two impossible requests.
 */
async function isGpgAgent(path: string, unknownKey: Uint8Array): Promise<boolean> {
  // The socket has just responded. If it is gone now, the next request reports that.
  if ((await realpath(path).catch(() => path)).endsWith('/S.gpg-agent.ssh')) return true;
  const unlock = new SshWriter().u8(TYPE.unlock).string(randomBytes(16).toString('hex'));
  return (await requestRemoval(path, unknownKey)) && succeeds(path, unlock);
}

/** @throws BAD_USAGE if the agent cannot remove the trial key of an earlier run. */
async function removeEarlierProbes(path: string): Promise<void> {
  const probes = ((await agentIdentities(path)) ?? []).filter(
    ({ comment }) => comment === PROBE.comment,
  );
  if (probes.length === 0) return;
  // The key may belong to a concurrent run, which must still find it.
  await sleep(PROBE.usualMs);
  const [kept] = await remove(
    path,
    probes.map(({ key }) => key),
  );
  if (kept) throw unusable('the ssh-agent does not remove keys', keptKey(sshFingerprint(kept)));
}

export class AgentKey {
  readonly #path: string;
  readonly #pair = generateKeyPairSync('ed25519');
  readonly #point = this.#pair.publicKey.export({ format: 'der', type: 'spki' }).subarray(-32);
  /** In the SSH wire format. */
  readonly publicKey = sshKeyBlob(this.#point);

  private constructor(path: string) {
    this.#path = path;
  }

  /** @throws BAD_USAGE unless the agent at `path` stores and removes certificates. */
  static async create(path: string | undefined): Promise<AgentKey> {
    if (!path) throw unusable('there is no ssh-agent, because SSH_AUTH_SOCK is not set');
    if (await isBzzzAgent(path))
      throw unusable("SSH_AUTH_SOCK names bzzz's own agent, which cannot store keys");
    if ((await agentIdentities(path)) === undefined)
      throw unusable(`no ssh-agent responds at ${path} (SSH_AUTH_SOCK)`);
    const trial = new AgentKey(path);
    if (await isGpgAgent(path, trial.publicKey)) {
      throw new BzzzError(
        'BAD_USAGE',
        'SSH_AUTH_SOCK names gpg-agent, which cannot store certificates',
        {
          why: 'it would write the new private key to disk, and drop the certificate',
          hint: 'save one line of `ssh-add -L` as key.pub, certify it with --public-key key.pub, and run ssh with `-o CertificateFile=key-cert.pub`; or start another agent with `eval "$(ssh-agent)"`',
        },
      );
    }
    await removeEarlierProbes(path);
    await trial.#probe();
    return new AgentKey(path);
  }

  /**
   * Adds the key, and removes earlier ones with the same comment. They would otherwise accumulate
   * until sshd disconnects after too many attempts.
   * @returns warnings.
   * @throws BAD_USAGE.
   */
  async store(
    certificate: Uint8Array,
    comment: string,
    lifetimeMs: number,
  ): Promise<readonly string[]> {
    const before = (await agentIdentities(this.#path)) ?? [];
    await this.#add(certificate, comment, lifetimeMs);
    const earlier = before.filter((old) => old.comment === comment).map(({ key }) => key);
    const kept = await remove(this.#path, earlier);
    const others = before.length - earlier.length + kept.length;
    const listed = others < ATTEMPTS ? [] : ((await agentIdentities(this.#path)) ?? []);
    const position = listed.findIndex(({ key }) => equalBytes(key, certificate));
    return [
      ...kept.map((key) => `the ssh-agent did not remove the earlier key ${sshFingerprint(key)}`),
      ...(position < ATTEMPTS
        ? []
        : [
            `ssh offers ${position} other keys of the agent first, but servers allow ${ATTEMPTS} attempts by default; remove some with \`ssh-add -d FILE\``,
          ]),
    ];
  }

  /** Tries a self-signed certificate, so that nobody approves one that the agent then refuses. */
  async #probe(): Promise<void> {
    const message = sshMessage(this.#point, {
      publicKey: this.publicKey,
      identity: 'probe',
      kind: 'user',
      wallMs: Date.now(),
      random: randomBytes(RANDOM_BYTES),
    });
    const signature = sign(null, message, this.#pair.privateKey);
    const certificate = sshFormat({ groupKey: this.#point }).encodeCertificate(message, signature);
    await this.#add(certificate, PROBE.comment, PROBE.lifetimeMs);
    const problem = await this.#withdraw(certificate);
    if (problem !== undefined) throw unusable('the ssh-agent does not remove keys', problem);
  }

  /** @throws BAD_USAGE unless the agent then lists the certificate. The key is withdrawn first. */
  async #add(certificate: Uint8Array, comment: string, lifetimeMs: number): Promise<void> {
    const seed = this.#pair.privateKey.export({ format: 'der', type: 'pkcs8' }).subarray(-32);
    const request = new SshWriter()
      .u8(TYPE.addConstrained)
      .string(new SshReader(certificate).text())
      .string(certificate)
      .string(this.#point)
      .string(Buffer.concat([seed, this.#point]))
      .string(comment)
      .u8(CONSTRAIN_LIFETIME)
      // Zero would mean no limit.
      .u32(Math.min(Math.max(1, Math.ceil(lifetimeMs / 1_000)), MAX_SECONDS));
    const isAccepted = await succeeds(this.#path, request);
    const listed = isAccepted ? await agentIdentities(this.#path) : undefined;
    if (listed?.some(({ key }) => equalBytes(key, certificate))) return;
    // An agent that refused or timed out may have stored the key all the same.
    throw unusable(
      isAccepted
        ? 'the ssh-agent accepted the certificate, but does not list it'
        : 'the ssh-agent refused the key; it is locked, or does not support certificates',
      await this.#withdraw(certificate),
    );
  }

  /** Removes the key, with and without its certificate. Returns the problem if it may remain. */
  async #withdraw(certificate: Uint8Array): Promise<string | undefined> {
    for (const key of [certificate, this.publicKey]) await requestRemoval(this.#path, key);
    const listed = await agentIdentities(this.#path);
    const fingerprint = sshFingerprint(this.publicKey);
    if (listed === undefined)
      return `it stopped responding; check with \`ssh-add -l\` that it has no key ${fingerprint}`;
    const isKept = listed.some(({ key }) => Buffer.from(key).includes(this.#point));
    return isKept ? keptKey(fingerprint) : undefined;
  }
}
