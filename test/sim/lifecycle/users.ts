/**
 * The users of seeds with a guarded key. All hosts share one access list, and verify real
 * signatures. An honest host gets valid evidence. A faulty host skips its own checks (hooks.ts), and
 * presents statements that it could have overheard, or got from users without enough rights.
 */
import { createReplica } from '../../../src/access/replication/replica.ts';
import type { Subject } from '../../../src/access/statements.ts';
import { StatementVerifier } from '../../../src/access/verifier.ts';
import type { KeyId } from '../../../src/base/brands.ts';
import { memoize } from '../../../src/base/memoize.ts';
import type { PartyDeps } from '../../../src/mpc/runtime/ports.ts';
import type { GuardedCall } from '../../../src/mpc/runtime/users.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { admin, firstList, user } from '../../access/support.ts';
import { type EvidenceOptions, evidenceFor } from '../../mpc/policy/evidence.ts';
import type { Host } from '../sessions/host.ts';
import type { World } from './world.ts';

const OTHER = new Uint8Array(32);
const USERS = [
  admin('root'),
  user('dev', { may: ['sign:vault', 'decrypt:vault', 'approve:vault'] }),
  user('ann', { may: ['approve:vault'] }),
  user('bob', { may: ['approve:vault'] }),
];

export class Users {
  readonly #world: World;
  #verifier: StatementVerifier | undefined;
  readonly #listFor = memoize((keyId: KeyId) => {
    const { clusterId } = this.#world;
    return keyId === ''
      ? firstList([admin('root')], { clusterId })
      : firstList(USERS, { clusterId, keys: [['vault', keyId]] });
  });

  constructor(world: World) {
    this.#world = world;
  }

  portOf(host: Host): NonNullable<PartyDeps['access']> & { readonly isFaulty: boolean } {
    const world = this.#world;
    const current = () => this.#listFor(world.keyId);
    this.#verifier ??= new StatementVerifier(world.clusterId, () =>
      Promise.reject(new Error('no user has an ID token')),
    );
    return {
      isFaulty: world.isFaulty(host),
      verifier: this.#verifier,
      lists: {
        mode: 'serving',
        get current() {
          return current();
        },
        replica: createReplica({ current: undefined, log: [], suspension: undefined }, []),
        serving: () => current().list,
        started: async () => {},
        ask: async () => current().hash,
        onChange: () => () => {},
      },
    };
  }

  /** Returns the caller and the evidence for a host's request. */
  callOf(
    by: Host,
    key: KeyInfo,
    subject: Subject,
  ): GuardedCall & { readonly requestedBy?: string } {
    const world = this.#world;
    const { guard } = world.plan;
    if (guard === undefined) return {};
    const valid = {
      clusterId: world.clusterId,
      wallMs: by.process?.clock().wallMs() ?? 0,
      key,
      subject,
      via: by.id,
      user: 'dev',
      approvers: ['ann', 'bob'].slice(0, guard.approvals),
    };
    if (!world.isFaulty(by)) return evidenceFor(valid);
    const [flaw, change] = world.rng.pick(Object.entries(this.#flawsOf(valid)));
    world.say(`  ${by.name} presents ${flaw}`);
    world.stats['forged requests']++;
    return change === null
      ? { requestedBy: world.rng.pick(['owner', 'login dev']) }
      : evidenceFor({ ...valid, ...change });
  }

  #flawsOf({
    subject,
    wallMs,
    approvers = [],
  }: EvidenceOptions): Record<string, Partial<EvidenceOptions> | null> {
    const other = subject.action === 'sign' ? { messageHash: OTHER } : { point: OTHER };
    const fewer = approvers.slice(1);
    return {
      'no evidence': null,
      'a request for other content': { subject: { ...subject, ...other } },
      'a request for another key': { subject: { ...subject, key: 'other' } },
      "another host's request": { via: (this.#world.honest[0] as Host).id },
      'an expired request': { expires: wallMs - 3_600_000 },
      'the request of a user without permission': { user: 'root' },
      'a request that a stranger signed': { signer: 'stranger' },
      ...(approvers.length > 0 && {
        'too few approvals': { approvers: fewer },
        'repeated approvals': { approvers: [...fewer, ...fewer] },
        "the requester's approval": { approvers: [...fewer, 'dev'] },
        'the approval of a user without permission': { approvers: [...fewer, 'root'] },
        'the approvals of another request': { approval: { request: '00'.repeat(32) } },
      }),
    };
  }
}
