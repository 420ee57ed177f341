/** Changes and links that are signed with identity keys, and too few shares. */
import { encode } from '../../../src/base/codec.ts';
import {
  type AgreedChange,
  createChange,
  signConsent,
} from '../../../src/mpc/certificate/consents.ts';
import { currentLink } from '../../../src/mpc/certificate/history.ts';
import { encodeCertificate, openLink } from '../../../src/mpc/certificate/link.ts';
import { proveState, type StateProof } from '../../../src/mpc/certificate/state-proof.ts';
import { keygenDomain } from '../../../src/mpc/certificate/statement.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { createEntry, isHolder, type KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { keyFields, proposalHeader } from '../../../src/mpc/runtime/plan.ts';
import type { KeyConfig, KeyInfo, ReshareProposal } from '../../../src/mpc/types.ts';
import { testSettings } from '../../support/settings.ts';
import { testRandom } from '../../support/world.ts';
import type { Host } from '../sessions/host.ts';
import { toyShare } from './census.ts';
import { ids, type World } from './world.ts';

/** No honest operator asks for these rules. */
export const FORGED_RULES = { policy: 'auto', limits: { perMinute: 999 } } as const;

/** The time on the forgers' clock. */
export const wallMs = ({ adversary, thief }: World): number =>
  (adversary.active[0] ?? thief.impostors[0])?.process?.clock().wallMs() ?? 0;

/** @param config null for a retirement. */
export function forgeChange(
  world: World,
  forgers: readonly Host[],
  key: KeyInfo,
  count: number,
  config: KeyConfig | null,
): AgreedChange {
  const { id, body } = createChange(key, count, config);
  const consents = forgers.map(
    ({ signer }) => signConsent(id, wallMs(world), world.clusterId, signer).envelope,
  );
  return { body, consents };
}

/** Appends a link whose holders are the forgers. Returns undefined unless one of them is running. */
export function forgeLink(
  world: World,
  forgers: readonly Host[],
  base: KeyEntry,
  epoch: number,
): KeyEntry | undefined {
  const { clusterId, suites } = world;
  const deps = forgers.find((host) => world.isFaulty(host) && host.up)?.process?.deps;
  if (deps === undefined) return undefined;
  const { key, state } = base;
  const parties = forgers.map(({ id }, i) => ({
    peerId: id,
    index: i + 1,
    role: 'persistent' as const,
  }));
  const isRefresh = forgers.length === key.parties.length;
  const holders = {
    threshold: key.threshold,
    parties: isRefresh ? key.parties : parties,
    requesters: isRefresh ? key.requesters : ids(forgers).sort(),
  };
  const config = keyConfigOf({ ...key, ...holders });
  const proposal: ReshareProposal = {
    ...proposalHeader(world.plan.ttlMs, { settings: testSettings(), boot: 0 }, deps),
    ...keyFields({ ...key, epoch: epoch - 1 }),
    ...holders,
    kind: 'reshare',
    previous: base.linkHash,
    dealers: ids(forgers).sort().slice(0, key.threshold),
    witnesses: [],
    removed: key.parties.flatMap(({ peerId }) => (isHolder(holders, peerId) ? [] : peerId)).sort(),
  };
  const { sid, envelope } = signProposal(proposal, deps.signer);
  // The public values of the old link are consistent, and nobody has to know their shares.
  const verifyingShares = key.verifyingShares.slice(0, parties.length);
  const statement = encode({ ...currentLink(state).statement, sid, verifyingShares });
  const statements = holders.parties
    .flatMap(({ peerId }) => world.hostsOf([peerId]))
    .map(({ signer }) => signer.seal(keygenDomain(clusterId, 'statement'), statement));
  const link = openLink(encodeCertificate(envelope, statements), clusterId, { suites });
  const added = isRefresh ? [] : [forgeChange(world, forgers, key, base.changeCount, config)];
  const changes = [...state.changes, ...added];
  return createEntry({ ...state, links: [...state.links, link], changes, config }, base);
}

/**
 * Proves a configuration with every share that the adversary knows, each under its own link and
 * under the link of `entry`.
 */
export function forgeProofs(
  world: World,
  { state }: KeyEntry,
  config: string,
): readonly StateProof[] {
  const { clusterId, suites, adversary, knowledge, census } = world;
  const deps = { clusterId, suites, random: testRandom('forgery') };
  const applied = census.links.flatMap(
    ({ sid }) => adversary.states.find(({ key }) => key.sid === sid) ?? [],
  );
  return applied.toReversed().flatMap((old) =>
    world
      .holdersOf(old.key)
      .map((host) => toyShare(host, old.key))
      .filter((share) => knowledge.knows(share))
      .flatMap((share) =>
        [state, old.state].map((one) =>
          proveState(currentLink(one), { config, untilMs: null }, share, deps),
        ),
      ),
  );
}
