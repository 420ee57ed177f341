/**
 * Opens the party service, which runs the threshold protocols, and the outbox for its results.
 * @module
 */
import type { Clock, Logger } from '../base/ports.ts';
import type { Config } from '../config/config.ts';
import { KAD_PREFIX } from '../dht/storage/validating-datastore.ts';
import { StoppedKeys } from '../mpc/keys/stopped-keys.ts';
import { policyGate } from '../mpc/policy/policy-program.ts';
import { createPool } from '../mpc/pool.ts';
import { ageSealer } from '../mpc/protection/seal.ts';
import { ResultOutbox } from '../mpc/protocols/sign/outbox.ts';
import { SEALS_TABLE } from '../mpc/redundancy/seal-rows.ts';
import { RESTORATION_TABLE } from '../mpc/restoration/rows.ts';
import type { PartyDeps, PartyOptions } from '../mpc/runtime/ports.ts';
import { Party } from '../mpc/service/party.ts';
import { prefixOf } from '../storage/store.ts';
import { policyProgram } from '../system/policy-program.ts';
import { nextTurn } from '../system/system.ts';
import { SUITE_TABLE } from '../threshold/suites/index.ts';
import type { Core, LocalCore } from './core.ts';
import type { Cas } from './open-cas.ts';
import type { Snapshots } from './open-snapshots.ts';
import type { Users } from './open-users.ts';
import { announcementView, type OwnStatus, reachPort } from './party-view.ts';
import { TABLES } from './records/content-copies.ts';
import { recordsPort } from './records/records.ts';

/** The store's namespace for recent signatures. */
const SIGNATURES = 'answers';

/** The record store serves unpublished results from the outbox, so the outbox is opened first. */
export function openOutbox({ store, logOf }: LocalCore): Promise<ResultOutbox> {
  // Every signing request looks for an existing result in these three places, usually in vain.
  const prefixes = [prefixOf(SIGNATURES), prefixOf(TABLES.journal), KAD_PREFIX];
  store.filterKeys({ prefixes, log: logOf('node') });
  return ResultOutbox.open({ kv: store.root.sub('results'), log: logOf('mpc') });
}

interface Deps {
  readonly options: Pick<PartyOptions, 'longestSigningMs'> | undefined;
  readonly outbox: ResultOutbox;
  readonly users: Users;
  readonly cas: Cas;
  /** Snapshots are opened after the party service, which must not call this before it starts. */
  readonly snapshots: () => Snapshots;
  /** Returns undefined until the node is assembled. */
  readonly ownStatus: () => OwnStatus | undefined;
}

export async function openParty(core: Core, deps: Deps): Promise<Party> {
  const { store, signer, roster, network, records, keystore, protection, keyring, sessions } = core;
  const { config, settings, boot, clock, random, logOf, emit } = core;
  const { outbox, users, cas } = deps;
  return new Party(
    { settings, boot, archivesSessions: true, ...deps.options },
    {
      direct: network.direct,
      gossip: network.gossip,
      clock,
      random,
      signer,
      stops: await StoppedKeys.open(store.root.sub('stopped'), keystore),
      changes: store.root.sub('changes'),
      replacements: store.root.sub('replacements'),
      restoration: store.root.sub(RESTORATION_TABLE),
      hostState: () => deps.snapshots().hostState.encoded(),
      seals: store.root.sub(SEALS_TABLE),
      ledgers: store.root.sub('ledgers'),
      imports: store.root.sub('imports'),
      keystore,
      protection,
      sealer: ageSealer,
      keyring,
      sessions,
      outbox,
      suites: SUITE_TABLE,
      nextTurn,
      answers: store.root.sub(SIGNATURES),
      spool: records.content.spool,
      roster: () => roster.view,
      log: logOf('mpc'),
      pool: createPool(announcementView(deps.ownStatus, network), () => roster.view),
      nameOf: (peer) => network.names.reference(peer),
      removedAt: (peer) => roster.chain.membership.removed.get(peer),
      reach: reachPort(network),
      tags: network.tags,
      access: { lists: users.accessLists, verifier: users.verifier },
      authority: cas.authorities,
      records: recordsPort(records),
      ...policyProgramOf(config, clock, logOf('policy')),
      emit,
    },
  );
}

/**
 * The operator's program that approves or refuses signing requests, if one is configured. The
 * daemon has already checked its path at startup.
 */
function policyProgramOf(
  { policyProgram: path }: Config,
  clock: Clock,
  logger: Logger,
): Pick<PartyDeps, 'policyProgram'> {
  if (path === undefined) return {};
  return {
    policyProgram: policyGate(policyProgram(path, { clock, log: logger }), { clock, log: logger }),
  };
}
