/**
 * Creates an Ed25519 key in memory, and adds it to the user's ssh-agent with a certificate and a
 * lifetime (RFC 9987).
 * @module
 */
import { generateKeyPairSync, randomBytes, sign } from 'node:crypto';
import { agentIdentities, askAgent, isBzzzAgent } from '../../../auth/credentials/agent-keys.ts';
import { BzzzError } from '../../../base/errors.ts';
import { SshReader, SshWriter } from '../../../base/ssh-wire.ts';
import { sshFormat } from '../../../ca/ssh/format.ts';
import { RANDOM_BYTES, sshMessage } from '../../../ca/ssh/template.ts';
import { sshKeyBlob } from '../../../formats/ssh-key.ts';

const TYPE = { success: 6, remove: 18, addConstrained: 25 } as const;
const CONSTRAIN_LIFETIME = 1;
const MAX_SECONDS = 2 ** 31 - 1;

const unusable = (message: string): BzzzError =>
  new BzzzError('BAD_USAGE', message, {
    hint: 'start an agent with `eval "$(ssh-agent)"`, or certify an existing key with --public-key FILE',
  });

export class AgentKey {
  readonly #path: string;
  readonly #pair = generateKeyPairSync('ed25519');
  readonly #point = this.#pair.publicKey.export({ format: 'der', type: 'spki' }).subarray(-32);
  /** In the SSH wire format. */
  readonly publicKey = sshKeyBlob(this.#point);

  private constructor(path: string) {
    this.#path = path;
  }

  /** @throws BAD_USAGE unless the agent at `path` accepts certificates. */
  static async create(path: string | undefined): Promise<AgentKey> {
    if (!path) throw unusable('there is no ssh-agent, because SSH_AUTH_SOCK is not set');
    if (await isBzzzAgent(path))
      throw unusable("SSH_AUTH_SOCK names bzzz's own agent, which cannot store keys");
    if ((await agentIdentities(path)) === undefined)
      throw unusable(`no ssh-agent responds at ${path} (SSH_AUTH_SOCK)`);
    await new AgentKey(path).#probe();
    return new AgentKey(path);
  }

  /**
   * Adds the key, and removes earlier ones with the same comment. They would otherwise accumulate
   * until sshd disconnects after too many attempts.
   */
  async store(certificate: Uint8Array, comment: string, lifetimeMs: number): Promise<void> {
    const before = (await agentIdentities(this.#path)) ?? [];
    await this.#add(certificate, comment, lifetimeMs);
    for (const old of before) if (old.comment === comment) await this.#remove(old.key);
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
    await this.#add(certificate, 'bzzz probe', 1_000);
    await this.#remove(certificate);
  }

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
      .u32(Math.min(Math.ceil(lifetimeMs / 1_000), MAX_SECONDS));
    if ((await askAgent(this.#path, request)).u8() === TYPE.success) return;
    throw unusable('the ssh-agent refused the key; it is locked, or does not support certificates');
  }

  /** A failure is harmless, because the key has a lifetime. */
  async #remove(key: Uint8Array): Promise<void> {
    await askAgent(this.#path, new SshWriter().u8(TYPE.remove).string(key));
  }
}
