/**
 * Test fixture: `a`, `b` and `c` hold the 2-of-3 key `release`, and `d` is a spare host. Each has its
 * own access list. Hosts announce nothing, so a change reaches only the hosts that it is given to.
 */
import { onTestFinished } from 'vitest';
import { nextList } from '../../../src/access/list.ts';
import { AccessLists, type AccessListsDeps } from '../../../src/access/replication/service.ts';
import type { Subject } from '../../../src/access/statements.ts';
import { StatementVerifier } from '../../../src/access/verifier.ts';
import { sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import type { SignRequest } from '../../../src/mpc/api/requests.ts';
import type { Evidence, VerifiedEvidence } from '../../../src/mpc/policy/guard.ts';
import {
  type CheckedRequest,
  checkSignRequest,
  planSignature,
} from '../../../src/mpc/protocols/sign/plan-signature.ts';
import type { SignCall } from '../../../src/mpc/protocols/sign/sign-large.ts';
import type { GuardedCall } from '../../../src/mpc/runtime/users.ts';
import { type ProposeBody, TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { admin, firstList, signedBy, user } from '../../access/support.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { type EvidenceOptions, evidenceFor } from '../policy/evidence.ts';
import { type ClusterOptions, clusterId, forever, type TestNode, until } from './cluster.ts';
import { converged, entryAt, key } from './key-fixture.ts';
import { start as startHosts } from './recovery-fixture.ts';

export const listsOf = ({ deps }: TestNode) => deps.access?.lists as AccessLists;

/** Gives a host access lists, which stop when the test ends. The caller starts them. */
export async function withAccessLists(
  deps: TestNode['deps'],
  disk: Map<string, Uint8Array> | undefined,
  invitation?: AccessListsDeps['invitation'],
): Promise<TestNode['deps']> {
  const lists = await AccessLists.open({
    ...deps,
    clusterId,
    invitation,
    kv: memoryKeyValue(disk),
    peers: () => [...deps.roster().members.keys()].filter((peer) => peer !== deps.signer.peerId),
    ownAddress: () => undefined,
    announce: () => {},
    announced: () => undefined,
  });
  onTestFinished(() => lists.stop());
  const verifier = new StatementVerifier(clusterId, () =>
    Promise.reject(new Error('no ID tokens')),
  );
  return { ...deps, access: { lists, verifier } };
}

export async function start(
  guard?: { approvals: number },
  rules: object = {},
  setup?: ClusterOptions,
) {
  const disks = new Map<string, Map<string, Uint8Array>>();
  let invitation: AccessListsDeps['invitation'];
  const patchDeps: ClusterOptions['patchDeps'] = async (name, deps) => {
    disks.set(name, disks.get(name) ?? new Map());
    const patched = await withAccessLists(deps, disks.get(name), invitation);
    return setup?.patchDeps?.(name, patched) ?? patched;
  };
  const hosts = await startHosts(4, { suite: 'ed25519', ...rules }, { ...setup, patchDeps });
  const { a, b, c, cluster } = hosts;
  const users = [
    admin('root'),
    ...['dev', 'ops'].map((name) => user(name, { may: ['sign:release', 'decrypt:release'] })),
    ...['ann', 'bob'].map((name) => user(name, { may: ['approve:release'] })),
    user('wiki', { allow: [[key, 'x509:dns=wiki.lab']] }),
  ];
  const first = firstList(users, { keys: [[key, entryAt(a).key.keyId]] });
  for (const node of cluster.nodes) listsOf(node).start();
  for (const node of [a, b, c]) await listsOf(node).install(first);
  if (guard) await a.party.changeRules({ key, guard }, forever());
  await converged([a, b, c]);
  return {
    ...hosts,
    first,
    /** Restarts a host without its list. It takes the list of `inviter`, if there is one. */
    async reset(node: TestNode, inviter?: TestNode) {
      await listsOf(node).stop();
      disks.delete(node.name);
      invitation = inviter && { hash: listsOf(inviter).current!.hash, inviter: inviter.peerId };
      await hosts.fixture.restart(node);
      invitation = undefined;
      listsOf(node).start();
      if (inviter) await listsOf(node).ask(inviter.peerId);
    },
    async remove(name: string, ...nodes: readonly TestNode[]) {
      const rest = users.filter((one) => one.name !== name);
      const next = nextList([first], { users: rest });
      for (const node of nodes) await listsOf(node).submit(signedBy(next, 'root'));
    },
  };
}

/** Gives a host a list that the others do not have. */
export const plant = (node: TestNode) => listsOf(node).install(firstList([admin('mallory')]));

export const signedFor = (node: TestNode, subject: Subject, options?: Partial<EvidenceOptions>) =>
  evidenceFor({
    key: entryAt(node).key,
    subject,
    via: node.peerId,
    user: 'dev',
    wallMs: Date.now(),
    ...options,
  });

/** A user's call through `node`. */
export function call(node: TestNode, text: string, options?: Partial<EvidenceOptions>) {
  const message = utf8Bytes(text);
  const subject = { action: 'sign', key, messageHash: sha256(message) } as const;
  return { key, message, fresh: false, ...signedFor(node, subject, options) };
}

export const sign = (node: TestNode, text: string, change?: Partial<SignCall>) =>
  node.party.sign({ ...call(node, text), ...change }, forever());

/** Builds the proposal for some requests, without any check. */
export function planGroup({ party, deps }: TestNode, ...requests: readonly CheckedRequest[]) {
  const [first, ...others] = requests.map((request) => ({ request, tag: { bytes: undefined } }));
  return planSignature([first!, ...others], party.kinds.sign.context.options, deps);
}

/** Wraps evidence that nobody has verified. */
export const unverified = (encoded: Evidence | undefined) =>
  encoded && ({ encoded } as VerifiedEvidence);

/** Builds a proposal without checking its users, as a modified requester could. */
export function plan(node: TestNode, ...calls: readonly (SignRequest & GuardedCall)[]) {
  const { context } = node.party.kinds.sign;
  const requests = calls.map(({ evidence, ...request }) => ({
    ...checkSignRequest(request, node.deps.keyring.get(request.key).key, context),
    evidence: unverified(evidence),
  }));
  return planGroup(node, ...requests);
}

/** Returns the rule or the code of the holder's refusal, or `accepted`. */
export async function propose(from: TestNode, to: TestNode, body: ProposeBody, first?: Uint8Array) {
  const response = await from.deps.direct.request(
    to.peerId,
    TOPICS.propose,
    wire.propose(body, first),
  );
  const refusal = wire.readProposeResponse(response);
  return refusal === undefined ? 'accepted' : (refusal.details.rule ?? refusal.code);
}

export const running = (count: number, ...nodes: readonly TestNode[]) =>
  until(
    `${count} sessions run`,
    () => nodes.every(({ party }) => party.runningSessions === count),
    10_000,
  );
