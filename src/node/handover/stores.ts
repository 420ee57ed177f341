/**
 * What a leaving host hands over. All replicated state travels in peer messages, so the table has a
 * row for each family of topics, and a new family does not compile without one.
 *
 * For a new kind of replicated state, also set `isReplicated` on the operations that add to it, and
 * add a case to test/node/handover/stores.long.test.ts.
 * @module
 */
import { isInChain } from '../../access/replication/replica.ts';
import type { AccessLists } from '../../access/replication/service.ts';
import type { Audit } from '../../audit/audit.ts';
import type { PeerId } from '../../base/brands.ts';
import type { Topic } from '../../base/budgets.ts';
import { counted } from '../../base/counted.ts';
import { deadline } from '../../base/deadline.ts';
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import type { Env } from '../../base/ports.ts';
import type { Authorities } from '../../ca/service/authorities.ts';
import type { Config } from '../../config/config.ts';
import type { ResultOutbox } from '../../mpc/protocols/sign/outbox.ts';
import type { Network } from '../../net/network.ts';
import type { RosterService } from '../../roster/service.ts';
import type { Leadership } from '../leader-tasks/leadership.ts';
import type { Records } from '../records/records.ts';
import type { HandoverStore, Pass } from './handover.ts';
import { pollUntil } from './requests.ts';
import type { VersionCopies } from './version-copies.ts';

export interface StoresDeps extends Env {
  readonly config: Config;
  readonly roster: RosterService;
  readonly network: Network;
  readonly records: Records;
  readonly audit: Audit;
  readonly copies: VersionCopies;
  readonly outbox: ResultOutbox;
  readonly accessLists: AccessLists;
  readonly authorities: Authorities;
  readonly leadership: Leadership;
}

type Family<T> = T extends `${infer Name}/${string}` ? Name : T;

const TRANSIENT = 'nothing is stored';
/** Without a majority of the voters, this host cannot leave anyway. */
const JOBS_MS = 3_000;

export function handoverStores(deps: StoresDeps): readonly HandoverStore[] {
  const store = (what: string, handOver: (deps: StoresDeps, pass: Pass) => Promise<void>) => ({
    what,
    handOver: (pass: Pass) => handOver(deps, pass),
  });
  /** A text says why there is nothing to hand over. */
  const table: Record<Family<Topic>, HandoverStore | string> = {
    versions: store('the stored files', ({ copies }, pass) => copies.handOver(pass)),
    storage: store('large content', largeContent),
    records: store('DHT records', dhtRecords),
    access: store('the access list', accessList),
    ca: store('certificates and revocations', caState),
    audit: store('audit checkpoints', auditCheckpoints),
    jobs: store('the job table', jobTable),
    mpc: 'key certificates and signing results are DHT records, and only a reshare moves shares',
    roster: 'the voters that commit the removal have all earlier entries',
    election: 'terms and votes belong to one host',
    announce: 'each host announces itself',
    channel: TRANSIENT,
    clock: TRANSIENT,
    dial: TRANSIENT,
    handover: TRANSIENT,
    pulse: TRANSIENT,
  };
  return Object.values(table).filter((row) => typeof row !== 'string');
}

async function largeContent({ records }: StoresDeps, pass: Pass): Promise<void> {
  const { handover } = records.content.blocks;
  const pins = handover.list();
  const done = await pass.toEach((peer, signal, onSent) =>
    handover.sendTo(peer, pass.peers, pins, signal, onSent),
  );
  await handover.placeRest(done, pins, pass.signal, pass.onSent);
}

async function dhtRecords({ records, outbox, config }: StoresDeps, pass: Pass): Promise<void> {
  const { resolver, backends } = records;
  // This puts them in the journal.
  await Promise.all(
    outbox
      .list()
      .map(({ address, record }) => resolver.publish(address, record, { background: true })),
  );
  const refusals = new Map<string, number>();
  const done = await pass.toEach(async (peer, signal, onSent) => {
    for (const entry of await backends.dht.handOver(peer, pass.peers, signal, onSent))
      refusals.set(entry, (refusals.get(entry) ?? 0) + 1);
  });
  const holders = Math.min(config.replication, backends.members().length, done.length);
  const homeless = [...refusals.values()].filter((count) => count >= holders).length;
  if (homeless > 0)
    throw new BzzzError('TOO_LARGE', `no other host has space for ${counted(homeless, 'record')}`);
}

/** Members fetch a list as soon as it is announced, so this only waits for them. */
async function accessList({ accessLists, clock }: StoresDeps, pass: Pass): Promise<void> {
  // A list that is suspended or forked is not one that the others should adopt.
  if (accessLists.mode !== 'serving' && accessLists.mode !== 'starting') return;
  const isUpToDate = async (peer: PeerId): Promise<boolean> => {
    const head = await accessLists.ask(peer);
    const { replica, current } = accessLists;
    // Only its owner can give a list to a member that has another chain, or none and awaits none.
    if (head === null) return replica.reports.get(peer)?.isSuspended !== true;
    return head === current?.hash || !isInChain(replica, { hash: head });
  };
  await pass.toEach((peer, signal) => pollUntil(clock, signal, () => isUpToDate(peer)));
}

async function caState({ authorities }: StoresDeps, pass: Pass): Promise<void> {
  const taken = new Set<string>();
  const all = authorities.list();
  await pass.toEach(async (peer, signal, onSent) => {
    for (const authority of all) {
      try {
        await authority.handOver(peer, signal, onSent);
        taken.add(authority.state.key.keyId);
      } catch (thrown) {
        // The member has not learned of the key yet, or has too many CAs.
        if (toBzzzError(thrown).code !== 'NOT_FOUND') throw thrown;
      }
    }
  });
  const left = all.find(({ state: { key } }) => !key.isRetired && !taken.has(key.keyId));
  if (left) throw new BzzzError('NOT_FOUND', `no other host knows CA ${left.state.key.name}`);
}

/** Best effort, because a member's only witness has no heir. */
async function auditCheckpoints(deps: StoresDeps, pass: Pass): Promise<void> {
  const { audit, roster, log } = deps;
  // The heirs get newer checkpoints from their signers.
  if (pass.isFinal) return;
  await pass
    .toEach(async (heir, signal) => {
      for (const member of roster.view.members.keys()) {
        signal.throwIfAborted();
        if (member !== heir) await audit.witness.bequeath(member, heir);
      }
    })
    .catch((thrown: unknown) => log.debug({ error: errorText(thrown) }, 'no heir of checkpoints'));
}

/**
 * The leader sends the table to all voters, and any majority without one of them still has it. Only
 * a leader may have a table that the voters since the last change lack.
 */
async function jobTable({ leadership, clock }: StoresDeps, pass: Pass): Promise<void> {
  if (!pass.isFinal || !leadership.isEnabled) return;
  const { signal, end } = deadline(clock, JOBS_MS, pass.signal);
  await pollUntil(clock, signal, async () => leadership.jobs.isReplicated)
    .catch(() => pass.signal.throwIfAborted())
    .finally(end);
}
