/**
 * Limits that several modules, or other hosts, depend on. A limit that only one module uses is
 * defined in that module. Names that end in `Bytes` are maximum sizes, names that end in `Ms` are
 * durations, and all others are maximum counts. Never lower a limit on peer messages, because other
 * releases still send messages up to the old limit.
 *
 * The roster is the cluster's signed membership log, and voters are the members that elect the
 * leader. A holder is a member that has a share of a key. A session is one run of a threshold
 * protocol, and starts with a signed proposal. A job is background work that the leader assigns to
 * a member, which becomes the job's owner.
 * @module
 */

/** The latest time that a JavaScript `Date` can represent, in ms (ECMA-262, "Time Values"). */
export const LAST_INSTANT_MS = 8.64e15;

/**
 * The largest message to sign that is sent inline. The frame and body limits below are derived from
 * it.
 */
const SIGN_MESSAGE_BYTES = 1_048_576;
/**
 * Larger messages to sign are sent as blocks. At 200 MiB, the list of blocks would exceed
 * `contentBytes`.
 */
const LARGE_MESSAGE_BYTES = 134_217_728;

export const LIMITS = {
  /** A `ucxl://` address, which names a record or content; see docs/reference/ucxl-addresses.md. */
  addressBytes: 1_024,
  /**
   * Participants per key. This also bounds the size of a key's certificate, which contains a signed
   * statement from each participant.
   */
  parties: 16,
  rosterMembers: 256,
  /** One roster entry with its signatures. */
  rosterEntryBytes: 16_384,
  /**
   * Entries in one frame of the roster exchange, the protocol by which hosts synchronize their
   * rosters.
   */
  rosterEntriesPerFrame: 64,
  /** A frame of the roster exchange, a join request, or a join response. */
  rosterFrameBytes: 262_144,
  /** Frames that one roster exchange may request, which allows 65,536 entries. */
  rosterRounds: 1_024,
  /**
   * Entries that a node lists at the start of a roster exchange. The gaps between the listed
   * entries grow exponentially.
   */
  rosterSamples: 40,
  genesisBytes: 1_024,
  invitationBytes: 8_192,
  /** Hosts that one invitation string may admit. */
  invitationHosts: 32,
  /** Queued roster changes. */
  rosterQueue: 1_024,
  /** Invitations that one voter stores. */
  invitations: 1_024,
  invitationTtlMs: 30 * 24 * 3_600_000,
  /** The maximum lifetime of an API token. */
  tokenTtlMs: 10 * 365 * 24 * 3_600_000,
  tokens: 1_024,
  /** The plaintext of a host seal. Tokens that do not fit are left out. */
  hostStateBytes: 524_288,
  invitationAddresses: 8,
  /** Members that an invitation names besides its issuer. */
  invitationMembers: 3,
  /**
   * The highest valid election term. At one election per ms, it would be reached after 9,000 years.
   */
  term: 2 ** 48,
  /**
   * A node adopts a voter's term without proof if it is at most this far above the node's own term.
   */
  termStep: 16,
  /** The highest term that a node adopts from a peer at Unix time 0 (election/machine/term-ceiling.ts). */
  termCeiling: 2 ** 47,
  /** One signed vote. */
  voteBytes: 512,
  /**
   * The proof that a leader was elected. It must fit the signed votes of a majority of 16 voters.
   */
  leaderCertificateBytes: 3_072,
  /**
   * The lifetime of the DHT record that names the leader. The leader renews it after a quarter of
   * this time.
   */
  leaderRecordTtlMs: 24 * 3_600_000,
  /** The time within which a non-member must join, counted from its first connection. */
  nonMemberMs: 10_000,
  /** Open connections from non-members and from peers that have not been identified yet. */
  nonMembers: 64,
  /** A frame on a direct stream. It must fit a message to sign and its envelope. */
  directFrameBytes: SIGN_MESSAGE_BYTES + 65_536,
  /** Queued frames per peer. */
  directQueue: 1_024,
  /** The default timeout for the acknowledgement of a direct message. */
  directTtlMs: 10_000,
  /** The default timeout for a direct request. */
  directRequestMs: 5_000,
  /** How long to wait for a disconnected peer, which may be about to connect. */
  connectingMs: 2_000,
  /** A note, which is an unacknowledged direct message. */
  noteBytes: 32_768,
  streamIdleMs: 30_000,
  streamFirstByteMs: 10_000,
  /** A session message, except for a proposal that carries the message to sign. */
  sessionMessageBytes: 65_536,
  /**
   * A message to sign that is sent inline and parsed by the holders. The limit also applies to a
   * preimage, the data whose hash the message contains.
   */
  signMessageBytes: SIGN_MESSAGE_BYTES,
  /** A PSBT. It shares a frame with the other fields of a session's items. */
  psbtBytes: 524_288,
  /** A PSBT's inputs and outputs with a derivation path. A standard transaction has at most 1,738 inputs. */
  psbtPaths: 2_048,
  /** The distinct keys to derive for those paths, including their parents. */
  psbtDerivations: 4_096,
  /** The distinct paths of a PSBT's outputs. All must fit in the first audit row, or change could be hidden. */
  psbtChangePaths: 16,
  /** The largest message to sign that a key's configuration can allow. */
  largeMessageBytes: LARGE_MESSAGE_BYTES,
  /** Disk space per host for messages above `signMessageBytes` while they are being signed. */
  spoolBytes: 2 * LARGE_MESSAGE_BYTES,
  /**
   * Concurrent downloads of messages above `signMessageBytes`, per member. Each uses 1 MiB of
   * memory.
   */
  spoolFetchesPerMember: 16,
  /** The plaintext of a `tdh2` ciphertext, and also its associated data. */
  plaintextBytes: 65_536,
  /** The label of a `tdh2` ciphertext. */
  labelBytes: 128,
  /** X25519 stanzas of one age file. */
  ageStanzas: 512,
  /** Points in one decryption request to a holder. */
  decryptPoints: 32,
  /** Free text that a requester attaches to a session. */
  metaBytes: 256,
  /** The highest request rate that a key configuration can allow. */
  requestsPerMinute: 60_000,
  /** The token buckets that a node keeps for its keys (LRU). */
  rateBuckets: 16_384,
  /** The longest period of a total in a signing rule. */
  totalPeriodMs: 366 * 86_400_000,
  /** The payments that a host counts toward totals, once for each total. One key can have a third. */
  ledgerEntries: 1_000_000,
  /** Messages up to this size are passed to an external policy program. */
  policyMessageBytes: 65_536,
  policyReasonBytes: 200,
  purposeBytes: 128,
  nameBytes: 63,
  requesters: 64,
  activeSessions: 256,
  /**
   * The items of a FROST signing session times the key's threshold. It bounds the work of one step
   * and the size of a signing package.
   */
  sharesPerSession: 128,
  ecdsaItemsPerSession: 4,
  sessionEventsPerAuthor: 64,
  /** Sessions in the history. The oldest finished session is evicted first. */
  sessionHistory: 1_024,
  /**
   * Refused proposals that a host stores per proposer. Further proposals from that member get no
   * response.
   */
  refusalsPerProposer: 2_048,
  /** Keys per creator, and keys per `mpc/certs` message. A host stores up to twice as many. */
  keys: 4_096,
  sessionTtlMs: 600_000,
  /** The longest that a client may wait for a signature, across all retried sessions. */
  signRequestMs: 24 * 3_600_000,
  /** The subject of a job, as UTF-8. */
  jobSubjectBytes: 1_024,
  jobResultBytes: 1_024,
  /** Jobs in the leader's table. The oldest finished job is evicted first. */
  jobs: 4_096,
  /** The part of `jobs` that is reserved for the leader's own jobs. */
  jobsOfLeader: 1_024,
  /** Concurrent jobs per owner, and jobs per message. */
  jobsPerOwner: 64,
  /** Previous owners that are recorded for a job. */
  jobOwners: 8,
  /** Failed or lost attempts after which a job counts as failed. */
  jobFailures: 5,
  /** Job table changes that are queued for the next write. */
  jobQueue: 4_096,
  /** Finished jobs that a member remembers having run. */
  jobRecords: 8_192,
  snapshotChunkBytes: 32_768,
  snapshotChunks: 4_096,
  /** The total size of the chunks of a job table snapshot in one message between voters. */
  snapshotFrameBytes: 524_288,
  gossipBytes: 65_536,
  announcementBytes: 4_096,
  announceAgeMs: 30_000,
  addressesPerPeer: 16,
  /** Content that is stored inline in its record. */
  contentBytes: 32_768,
  /** Larger content is split into blocks of this size. */
  chunkBytes: 262_144,
  /** The part of a content that has blocks of `chunkBytes`. */
  smallChunksBytes: 64 * 1_048_576,
  /** The size of the blocks after that part. */
  largeChunkBytes: 2 * 1_048_576,
  /** Content that is stored as blocks. Its block list must fit into `contentBytes`. */
  chunkedBytes: 1_024 * 1_048_576,
  /**
   * Large contents that one node pins (keeps stored, as in IPFS). Another member may take at most
   * half of the remaining capacity.
   */
  blockPins: 32_768,
  /** A member's signed statement that pins or unpins a content. */
  pinStatementBytes: 256,
  /** Stored unpin statements per member. */
  removalStatements: 4_096,
  /** Pin and unpin statements that are sent along with one content. */
  statementsPerContent: 64,
  blockFrameBytes: 65_536,
  /** Blocks per request. This bounds the memory that a reader uses. */
  blockWants: 4,
  /** A DHT value: either a set of records from up to 16 authors, or a key's certificate. */
  recordBytes: 131_072,
  candidateBytes: 4_096,
  /** The record that names the leader. */
  headBytes: 4_096,
  candidates: 16,
  /** The signing results in one pack. */
  packedResults: 128,
  /** The default of `audit.capacity`. */
  auditLogBytes: 256 * 1_048_576,
  /** The default of `dht.capacity`. The number of records grows in proportion to that setting. */
  recordStoreBytes: 256 * 1_048_576,
  recordStoreRecords: 262_144,
  /** Extra capacity that is reserved for key certificates, roster entries and leader records. */
  reservedStoreBytes: 64 * 1_048_576,
  reservedStoreRecords: 65_536,
  /**
   * Signatures that a holder keeps, so that it can return them after their DHT records were
   * evicted.
   */
  cachedSignatures: 1_048_576,
  /** The signed record of one version at an address. */
  versionBytes: 4_096,
  /** The parents of one version, that is, the concurrent versions that it can merge. */
  versionParents: 64,
  /** The range of a value's time to live. */
  minTtlMs: 1_000,
  maxTtlMs: 30 * 86_400_000,
  /** The highest number of versions that an address can be set to keep. */
  keptVersions: 1_000_000,
  /** The replication factor of DHT records. */
  replication: 5,
  /** A JSON request body. It must fit a hex-encoded message to sign. */
  controlBodyBytes: 2 * SIGN_MESSAGE_BYTES + 65_536,
  /**
   * A JSON response. The largest response lists 1,024 sessions of 16 participants with all their
   * events, and is half this size.
   */
  controlResponseBytes: 256 * 1_048_576,
  controlHeaderMs: 5_000,
  /** The connections and the requests of an agent outside the daemon. Its client queues them. */
  agentRequests: 8_192,
  controlBodyMs: 15_000,
  /** The longest timeout that Node.js supports (24.8 days). A longer one fires immediately. */
  timerMs: 2 ** 31 - 1,
  /** Content that is returned inside a JSON response, where its encoding doubles its size. */
  jsonContentBytes: 4 * 1_048_576,
  /** Buffered log output that has not been written to standard error yet. */
  logWaitingBytes: 1_048_576,
  subscriberQueue: 1_024,
  eventHistory: 4_096,
  /** The longest path of a Unix socket on Linux. */
  socketPathBytes: 107,
  /** Previous backend selections that `bzzz backend` can roll back to. */
  switchHistory: 16,
} as const;
