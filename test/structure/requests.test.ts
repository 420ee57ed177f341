/**
 * Names, for every peer request, the test of the most that one sender can cost. A topic's cost is
 * stated in src/base/budgets.ts, and a protocol's in test/budget/README.md.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { TOPIC_BUDGETS } from '../../src/base/budgets.ts';

/** `file` is relative to `test`, without `.test.ts`. `title` is a part of the test's title. */
type Tested<Request> = readonly [request: Request, file: string, title: string];

/** In the order of the table in test/budget/README.md. */
const PROTOCOLS: readonly Tested<string>[] = [
  [
    'Connections',
    'net/connection-limits',
    'connects although non-members exceed the connection limit',
  ],
  [
    'mDNS',
    'net/address-book',
    'keeps the real address in every dial while mDNS is flooded with false ones',
  ],
  ['`roster`', 'roster/exchange', 'by sending endless requests is cut off'],
  [
    '`join`',
    'net/admission',
    'has its roster and join streams closed for malformed, oversized or unfinished frames',
  ],
  ['`ping`, `id`', 'net/ping', 'echoes chunks of any size, and closes when the peer does'],
  [
    '`direct`',
    'net/direct',
    'causes only bounded work by sending 20,000 messages at once, and others are still served',
  ],
  [
    'Notes on `direct`',
    'net/direct-note',
    'has its stream closed for exceeding the rate limit, while others are still served',
  ],
  [
    '`meshsub`',
    'net/gossip',
    'from a flooding peer is dropped unverified and the peer is disconnected, while others get through',
  ],
  [
    '`relay`',
    'net/relay',
    'a relay buffers little for a slow receiver, and lets the sender disconnect',
  ],
  [
    '`kad`: records',
    'dht/datastore-quota',
    'equals the free space, so successive floods get a half, a quarter and an eighth',
  ],
  [
    '`kad`: requests and reports of key sessions',
    'dht/datastore-quota',
    'from one writer take at most half of the space, and evicted ones are credited back',
  ],
  ['`blocks`: reading', 'dht/blocks-hostile', 'is served later if too many are in progress'],
  ['`blocks`: storing content', 'dht/blocks-hostile', 'can use its quota and no more'],
  [
    '`blocks`: number of files',
    'dht/blocks-hostile',
    'can use half of the free pin slots, and the next member half of the rest',
  ],
  [
    '`blocks`: deleting content',
    'dht/blocks-rm',
    'is deleted on all holders, and only the host that stored it can unpin it',
  ],
  [
    '`blocks`: content of removed hosts',
    'dht/blocks-orphaned',
    'is deleted on each host separately, and does not come back from other holders',
  ],
];

const TOPICS: readonly Tested<readonly (keyof typeof TOPIC_BUDGETS)[]>[] = [
  [
    ['announce', 'announce/sync', 'announce/heard'],
    'net/violations',
    'is disconnected and reported for %s, and the log stays short',
  ],
  [['access/sync'], 'access/replication', 'fetches a long history in pages'],
  [
    ['announce/ask'],
    'node/records/announcements',
    'is fetched from another host if the member is offline',
  ],
  [['audit/seal'], 'audit/audit-log', 'get a checkpoint again if they were busy or offline'],
  [
    ['audit/seals'],
    'audit/audit-log',
    'reject checkpoints that the sender did not sign, and return to each host only its own',
  ],
  [
    ['audit/inherit'],
    'audit/audit-log',
    'pass older checkpoints on to an heir, which takes none from their signer',
  ],
  [
    ['handover/pull', 'handover/push'],
    'node/handover/rules',
    'ends when its sender stops asking, or asks for another',
  ],
  [
    ['audit/key-use'],
    'node/key-usage',
    'is reported only to holders, and concurrent requests share one search',
  ],
  [
    ['ca/acme'],
    'ca/acme/faults',
    'of challenges is limited for each client and for each forwarding host',
  ],
  [['ca/sync'], 'ca/inventory', 'rejects a certificate that the CA did not sign'],
  [['pulse'], 'net/direct-note', 'has its stream reset for an oversized or malformed note'],
  [
    ['channel'],
    'net/channels',
    'limits a flooding author, and neither blames its relay nor drops announcements',
  ],
  [['channel/tail'], 'net/channel-gaps', 'merges consecutive gaps, and bounds the held messages'],
  [['clock'], 'net/clock-skew', 'ignores two liars among five'],
  [
    ['dial/back'],
    'net/diagnostics/dial-back',
    "dials only announced addresses that match the requester's IP address",
  ],
  [['roster/petition'], 'roster/join', 'altered in any byte'],
  [
    ['roster/invitation'],
    'roster/join-election',
    'has its status disclosed only to members that send a well-formed query',
  ],
  [
    ['roster/endorse'],
    'roster/endorsements',
    'reports only changes that an endorser wants, and forgets them',
  ],
  [['roster/recover'], 'roster/recovery', 'needs the consent of the operator of each new voter'],
  [
    ['election'],
    'election/service',
    'is not disturbed by an observer that claims the highest term',
  ],
  [
    ['election/propose'],
    'election/service',
    'can be made by voters only, except that a member may remove itself',
  ],
  [
    ['election/transfer', 'election/step-down'],
    'election/serve-requests',
    'accepts transfer and step-down requests only from voters',
  ],
  [
    ['election/certificate'],
    'election/serve-requests',
    'gives its certificate to every member, but only for the requested term',
  ],
  [
    ['jobs/submit'],
    'election/jobs/submitters',
    'leaves capacity for other members and for the leader',
  ],
  // With the ID of a scheduled refresh
  [
    ['jobs/submit'],
    'node/leader-tasks/refreshes',
    'cannot be blocked by a member that takes its id before the leader does',
  ],
  [
    ['jobs/owner'],
    'election/jobs/failover',
    'from one member fill at most half of the capacity, and the leader knows their owners',
  ],
  [['jobs/begin', 'jobs/ended'], 'election/jobs/table', 'does not change if a job is %s'],
  [
    ['jobs/assign', 'jobs/ask'],
    'election/jobs/worker',
    'rejects assignments from stale leaders and from non-voters',
  ],
  [
    ['jobs/state', 'jobs/chunk', 'jobs/store'],
    'election/jobs/snapshot',
    'rejects a leader if it knows a different one for that term',
  ],
  [
    ['records/store'],
    'dht/replica-batches',
    'rejects invalid records one by one, and reports their sender',
  ],
  [
    ['records/digests'],
    'dht/replica-sync',
    'hashes only the ranges that changed since the last comparison',
  ],
  [
    ['records/offer', 'records/push'],
    'dht/replica-sync',
    'rejects invalid records one by one, and an offer with a partial id',
  ],
  [
    ['records/repair'],
    'node/leader-tasks/repairs',
    'a repair order is accepted only from the owner of the job',
  ],
  [
    ['storage/space'],
    'node/records/capacity.long',
    'fails a small write in the same way, before it creates a version',
  ],
  [
    ['storage/held'],
    'dht/blocks-survey',
    'distrusts the survey of a member that fails a spot check',
  ],
  [
    ['storage/push'],
    'node/large-put.long',
    'accepts a push only if it matches its list, and stores a repeated one once',
  ],
  // Key generation
  [
    ['mpc/propose'],
    'mpc/policy/policy',
    'gives a flooding member at most half of the slots, so that others are still admitted',
  ],
  // Signing
  [
    ['mpc/propose'],
    'mpc/service/hostile',
    "is refused, with a reason, by each honest holder's own policy",
  ],
  // Refresh
  [
    ['mpc/propose'],
    'mpc/service/inquiries',
    'holders respond BUSY after 24 consecutive refreshes of a key by any requesters',
  ],
  // Reshare
  [
    ['mpc/propose'],
    'mpc/service/consent',
    'fails for a modified host that skips the consents, because each holder refuses',
  ],
  // Repair
  [
    ['mpc/propose'],
    'mpc/service/change',
    'is refused if no share is lost or there are too few helpers',
  ],
  [
    ['mpc/msg'],
    'mpc/service/early-messages',
    'one sender can buffer at most a megabyte and cannot displace other senders',
  ],
  [
    ['mpc/replace'],
    'mpc/service/replacement',
    'keeps decisions on at most 8 replacements per host',
  ],
  [
    ['mpc/pieces'],
    'mpc/service/large-messages',
    'if the spool is full on the requester or the holders',
  ],
  [
    ['mpc/fetch', 'mpc/cancel'],
    'mpc/service/hostile',
    "cannot cancel, fetch or read another host's session",
  ],
  [['mpc/decision'], 'mpc/service/guard-changes', 'only holders can report a decision'],
  [
    ['mpc/certs'],
    'mpc/service/certificates',
    'a response is at most 512 KiB, and the rest is fetched in further requests',
  ],
  [
    ['mpc/key-state'],
    'mpc/service/key-conflicts',
    'are reported once, and each host keeps its own branch and signs but does not deal',
  ],
  [['mpc/protection'], 'cluster/snapshot-restore', 'by replacing the third host'],
  [['mpc/inventory'], 'mpc/service/key-recovery-faults', 'does not raise the epoch'],
  [
    ['mpc/recover'],
    'mpc/service/key-recovery-faults',
    'gets one attempt, at exactly the reviewed plan',
  ],
  [
    ['mpc/receipts'],
    'mpc/redundancy/service',
    'is issued once per key, for at most 64 keys in a request',
  ],
  [
    ['mpc/host-seal'],
    'mpc/redundancy/seals',
    'is replaced by its host, but not with an identity key alone',
  ],
  [['mpc/seal-sets'], 'mpc/redundancy/seals', 'come from peers, and only verified ones are taken'],
  [
    ['mpc/ledger-read', 'mpc/ledger-write'],
    'mpc/service/spending',
    'takes entries only from holders and requesters',
  ],
  [['mpc/recheck'], 'mpc/redundancy/machine', 'are paced when a host floods this one with hints'],
  [
    ['mpc/nonces'],
    'mpc/service/nonces',
    'P3: are rate-limited with BUSY, and never issued to hosts without a share',
  ],
  [
    ['mpc/ot-setup'],
    'mpc/protocols/sign/ecdsa/setups',
    'are refused to hosts without a common key, and rate-limited',
  ],
  [['mpc/decrypt'], 'mpc/service/decryption', 'counts points against the rate limit of the key'],
  [
    ['mpc/import'],
    'mpc/service/import',
    'with a different configuration is a separate import that needs its own agreement',
  ],
  [
    ['mpc/join'],
    'mpc/service/enrollment-token',
    'admits each peer once, accepts spares and rejects other roles',
  ],
  [
    ['mpc/change'],
    'mpc/service/consent',
    'is refused if its host has 4 open changes for the key or 64 in total',
  ],
  [
    ['versions/new'],
    'ucxl/versions/hostile',
    'is limited to half of the capacity, and the others can still write',
  ],
  [
    ['versions/follow', 'versions/ids', 'versions/get'],
    'ucxl/versions/hostile',
    'responds with at most 512 KiB, and sends the rest on the next request',
  ],
  [
    ['versions/erased'],
    'node/records/purge.long',
    'reports an offline host as pending, and erases its copies when it returns',
  ],
  [
    ['versions/claim', 'versions/accept'],
    'ucxl/versions/hostile',
    'occupies at most 1,024 ballots, and the others can still write',
  ],
  [
    ['versions/transfer'],
    'ucxl/versions/member-changes',
    'sends ballots in pages of a bounded size',
  ],
  [
    ['mpc/session'],
    'mpc/sessions/store',
    'P3: bounds notes, chains and sessions, but always leaves room for the final event',
  ],
];

const tests = resolve(import.meta.dirname, '..');

it('every topic has a test of its cost', () => {
  const tested = new Set<string>(TOPICS.flatMap(([topics]) => topics));
  expect(Object.keys(TOPIC_BUDGETS).filter((topic) => !tested.has(topic))).toEqual([]);
});

it('every protocol in test/budget/README.md has a test of its cost', () => {
  const cells = readFileSync(join(tests, 'budget/README.md'), 'utf8').match(
    /(?<=^\| ).+?(?= \|)/gm,
  );
  expect(cells?.slice(2)).toEqual(PROTOCOLS.map(([protocol]) => protocol));
});

it('each of those tests exists', () => {
  const missing = [...PROTOCOLS, ...TOPICS].filter(([, file, title]) => {
    const path = join(tests, `${file}.test.ts`);
    return !existsSync(path) || !readFileSync(path, 'utf8').includes(title);
  });
  expect(missing).toEqual([]);
});
