/**
 * Limits that several modules, or other hosts, depend on. A limit that only one module uses stands
 * in that module. Names ending in `Bytes` are sizes, names ending in `Ms` are milliseconds, all
 * others are counts. A limit on messages between hosts must not shrink: hosts of other versions
 * still send up to it.
 * @module
 */

/** Latest time that a JavaScript `Date` can represent, in ms (ECMA-262, time values). */
export const LAST_INSTANT_MS = 8.64e15;

/** Other limits have room for such messages. Hosts of the first release take none above this. */
const SIGN_MESSAGE_BYTES = 1_048_576;
/** Such messages travel in pieces. For 200 MiB, the list of them would exceed `contentBytes`. */
const TERM_MESSAGE_BYTES = 134_217_728;

export const LIMITS = {
  /** A UCXL address; see docs/addresses.md. */
  addressBytes: 1_024,
  /** Parties of one key. A certificate has a statement of each, so this bounds its size too. */
  parties: 16,
  rosterMembers: 256,
  /** One roster entry with its signatures. */
  rosterEntryBytes: 16_384,
  /** Entries in one frame of the roster exchange. */
  rosterEntriesPerFrame: 64,
  /** A frame of the roster exchange, and a join request or its answer. */
  rosterFrameBytes: 262_144,
  /** Frames of entries that one roster exchange requests: 65,536 entries. */
  rosterRounds: 1_024,
  /** Entries a node names at the start of a roster exchange, at distances of powers of two. */
  rosterSamples: 40,
  genesisBytes: 1_024,
  invitationBytes: 8_192,
  /** Hosts that one invitation string may admit. */
  invitationHosts: 32,
  /** Changes of the roster that wait for their turn. */
  rosterQueue: 1_024,
  /** Invitations that one voter remembers. */
  invitations: 1_024,
  invitationTtlMs: 30 * 24 * 3_600_000,
  /** Life of a token for the control API, and the number of them on one host. */
  tokenTtlMs: 10 * 365 * 24 * 3_600_000,
  tokens: 1_024,
  invitationAddresses: 8,
  /** Highest valid election term. At one election per ms it is reached after 9,000 years. */
  term: 2 ** 48,
  /** A single voter's message raises the term of a node by at most this; see machine/terms.ts. */
  termStep: 16,
  /** Terms above this need proof. Above it there is still room for 4,000 years of elections. */
  unprovenTerm: 2 ** 47,
  /** A voter's sealed vote. */
  voteBytes: 512,
  /** The votes of a majority of 16 voters, and what they are for. */
  leaderCertificateBytes: 3_072,
  /** Validity of the record that names the leader. The leader renews it after a quarter of that. */
  leaderHeadLifeMs: 24 * 3_600_000,
  /** Time that a host which is not a member has to join, from its first connection. */
  strangerMs: 10_000,
  /** Open connections of hosts that are not members, and of hosts not yet identified. */
  strangers: 64,
  /** A frame of a long-lived direct stream: a message to sign and its envelope. */
  directFrameBytes: SIGN_MESSAGE_BYTES + 65_536,
  /** Frames that wait for one peer. */
  directQueue: 1_024,
  /** Default time for a direct message to be acknowledged. */
  directTtlMs: 10_000,
  /** Default time for a direct request to be answered. */
  directRequestMs: 5_000,
  /** Wait for a missing peer, which may be connecting at this moment. */
  connectingMs: 2_000,
  /** A note: an unacknowledged direct message. */
  noteBytes: 32_768,
  streamIdleMs: 30_000,
  streamFirstByteMs: 10_000,
  /** A session message, except for a proposal that carries the message to sign. */
  sessionMessageBytes: 65_536,
  /** A message to sign, or what is shown for it, that travels whole and that holders read. */
  signMessageBytes: SIGN_MESSAGE_BYTES,
  /** Highest message size that the terms of a key can allow. */
  termMessageBytes: TERM_MESSAGE_BYTES,
  /** Messages above `signMessageBytes` that one host keeps while they are signed. */
  spoolBytes: 2 * TERM_MESSAGE_BYTES,
  /** Such messages that a host fetches for one member at a time. Each takes 1 MiB of memory. */
  spoolFetchesPerMember: 16,
  /** Free text that a requester attaches to a session. */
  metaBytes: 256,
  /** Highest request rate that the terms of a key can allow. */
  requestsPerMinute: 60_000,
  /** Pairs of key and requester whose rate one node counts; the least recent is evicted first. */
  ratedRequesters: 16_384,
  /** Messages up to this size are passed to an external policy program. */
  policyMessageBytes: 65_536,
  policyReasonBytes: 200,
  /** Largest backup that is one encrypted value; larger ones are written in chunks. */
  backupBytes: 64 * 1_048_576,
  purposeBytes: 128,
  nameBytes: 63,
  requesters: 64,
  liveSessions: 256,
  sessionEventsPerAuthor: 64,
  /** Sessions kept in the history; those that ended first are evicted first. */
  sessionHistory: 1_024,
  /** Stored refusals of one member's proposals. Its further proposals are not answered. */
  refusalsPerProposer: 256,
  /** Keys of one creator, and keys in one `mpc/certs` message. A host stores twice as many. */
  keys: 4_096,
  sessionTtlMs: 600_000,
  /** How long a client may wait for a signature, in as many sessions as that takes. */
  signRequestMs: 24 * 3_600_000,
  /** The subject of a job, as UTF-8. */
  jobSubjectBytes: 1_024,
  jobResultBytes: 1_024,
  /** Jobs in the leader's table; those that ended first are evicted first. */
  jobs: 4_096,
  /** Part of `jobs` that is reserved for the leader's own jobs. */
  jobsOfLeader: 1_024,
  /** Jobs that one owner has at a time, and jobs named in one message. */
  jobsPerOwner: 64,
  /** Earlier owners recorded for a job. */
  jobOwners: 8,
  /** Failed or lost attempts after which a job counts as failed. */
  jobFailures: 5,
  /** Changes of the job table that wait for the next write. */
  jobQueue: 4_096,
  /** Ended jobs that one executor remembers. */
  jobRecords: 8_192,
  snapshotChunkBytes: 32_768,
  snapshotChunks: 4_096,
  /** All snapshot chunks in one message between voters. */
  snapshotFrameBytes: 524_288,
  gossipBytes: 65_536,
  announcementBytes: 4_096,
  announceAgeMs: 30_000,
  addressesPerPeer: 16,
  /** Content stored inside its record. */
  contentBytes: 32_768,
  /** Larger content is split into blocks of this size. */
  chunkBytes: 262_144,
  /** Content stored as blocks; the list of its blocks must fit into `contentBytes`. */
  chunkedBytes: 64 * 1_048_576,
  /** Blocks on one node's disk, of which `blockShareBytes` for one other member. */
  blockStoreBytes: 2 * 1_024 * 1_048_576,
  blockShareBytes: 512 * 1_048_576,
  /** Contents whose blocks one node holds; other members get at most half of the free places. */
  blockPins: 32_768,
  /** A member's signed statement on whether it wants a content kept. */
  keepStatementBytes: 256,
  /** Remembered statements of one member that a content may be deleted. */
  removalStatements: 4_096,
  /** Members' statements sent along with one content. */
  statementsPerContent: 64,
  blockFrameBytes: 65_536,
  /** Blocks in one request, which is what a reader holds in memory. */
  blockWants: 4,
  /** A stored value: candidates of up to 16 authors, or a certificate. */
  recordBytes: 131_072,
  candidateBytes: 4_096,
  /** The record that names the leader. */
  headBytes: 4_096,
  candidates: 16,
  recordStoreBytes: 256 * 1_048_576,
  recordStoreRecords: 262_144,
  /** Extra room for key certificates, roster entries and heads, which no other record can take. */
  reservedStoreBytes: 64 * 1_048_576,
  reservedStoreRecords: 65_536,
  /** Signatures that a holder can repeat after their records were evicted from the store. */
  answers: 1_048_576,
  /** The signed record of one version at an address. */
  versionBytes: 4_096,
  /** Versions that one host writes at once, and then one each so many ms. */
  versionBurst: 10_000,
  versionEveryMs: 5,
  /** Open versions that one version merges. */
  versionParents: 64,
  /** All version records of a cluster, on each host. */
  versionStoreBytes: 4 * 1_024 * 1_048_576,
  /** Contents of versions up to `contentBytes` each, on each host. */
  versionContentBytes: 8 * 1_024 * 1_048_576,
  /** Copies of a record in the cluster. */
  replication: 5,
  /** Room for a message to sign in hex. */
  controlBodyBytes: 2 * SIGN_MESSAGE_BYTES + 65_536,
  /** A JSON answer. 1,024 sessions of 16 parties with all their events take half of it. */
  controlAnswerBytes: 256 * 1_048_576,
  controlHeaderMs: 5_000,
  controlBodyMs: 15_000,
  /** Longest timer of Node.js, 24.8 days; it fires at once for a longer one. */
  timerMs: 2 ** 31 - 1,
  /** Content inside a JSON answer, where it takes twice its size. */
  jsonContentBytes: 4 * 1_048_576,
  /** Log lines that standard error has not accepted yet. */
  logWaitingBytes: 1_048_576,
  subscriberQueue: 1_024,
  eventHistory: 4_096,
  /** Longest path of a Unix socket on Linux. */
  socketPathBytes: 107,
  /** Earlier backends that `bzzz backend` can go back to. */
  switchHistory: 16,
} as const;
