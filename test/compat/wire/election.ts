/** Samples of leader election and of the leader's jobs. */
import { openChunk, openManifest, signSnapshot } from '../../../src/election/jobs/snapshot.ts';
import type { Job } from '../../../src/election/jobs/types.ts';
import { jobRpc } from '../../../src/election/jobs/wire.ts';
import { leaderWire } from '../../../src/election/leader-wire.ts';
import { openVote, signVote } from '../../../src/election/machine/vote.ts';
import {
  certifyElection,
  verifyLeaderCertificate,
} from '../../../src/election/record/certificate.ts';
import { openLeaderHead, signLeaderHead } from '../../../src/election/record/head.ts';
import { decodeMessage, encodeMessage } from '../../../src/election/wire.ts';
import { ada, bodyAfter } from '../../roster/support.ts';
import {
  bytes,
  chain,
  clusterId,
  coded,
  epoch,
  peer,
  type Samples,
  sample,
  self,
  term,
  timeMs,
  variants,
} from './sample.ts';

const rosterPosition = { rosterTerm: chain.view.term, epoch };
const change = { kind: 'promote', peer } as const;
const body = bodyAfter(chain, change);

const v = 1;
const id = 'job-1';
const work = { kind: 'refresh', subject: 'release' } as const;
const attempt = { id, attempt: 2 };
const report = { ...attempt, outcome: 'done', text: 'refreshed' } as const;
const time = new Date(timeMs).toISOString();

export const topics: Record<string, Samples> = {
  election: {
    ...variants('type', encodeMessage, decodeMessage, [
      { type: 'beat', term, round: 1, ...rosterPosition },
      { type: 'beat-reply', term, round: 1, ...rosterPosition },
      { type: 'pre-vote', term, ...rosterPosition },
      { type: 'pre-vote-reply', term, refusal: 'behind', ...rosterPosition },
      { type: 'vote', term, transfer: true, ...rosterPosition },
      {
        type: 'vote-reply',
        term,
        refusal: null,
        vote: bytes(9),
        accepted: { ballot: term, body },
        ...rosterPosition,
      },
      { type: 'propose', term, body },
      {
        type: 'propose-reply',
        term,
        hash: bytes(32),
        signature: bytes(9),
        standing: rosterPosition,
      },
      { type: 'entry', term, entry: bytes(9) },
      { type: 'stand', term },
      { type: 'wake', term },
    ]),
    'idle-beat': sample(
      { type: 'beat', term, round: 1, next: 1_000, ...rosterPosition } as const,
      encodeMessage,
      decodeMessage,
    ),
  },
  'election/propose': {
    request: coded(leaderWire.propose, {
      change,
      invitationId: bytes(16),
      have: epoch,
      waitMs: 900,
    }),
    response: coded(leaderWire.proposed, { epoch, entries: [bytes(9)] }),
  },
  'election/transfer': {
    request: coded(leaderWire.transfer, { to: peer, force: true }),
    response: coded(leaderWire.term, { term }),
  },
  // The request has no body.
  'election/step-down': { response: coded(leaderWire.term, { term }) },
  'election/certificate': {
    request: coded(leaderWire.term, { term }),
    response: coded(leaderWire.certificate, { certificate: bytes(9), trigger: 'transfer' }),
  },
  'jobs/submit': {
    request: coded(jobRpc.submit.request, { v, term, id, ...work }),
    response: coded(jobRpc.submit.response, {
      v,
      job: {
        ...attempt,
        ...work,
        state: 'done',
        owner: peer,
        term,
        createdAt: time,
        endedAt: time,
        result: 'refreshed',
      },
    }),
  },
  'jobs/begin': {
    request: coded(jobRpc.begin.request, { v, term, jobs: [attempt] }),
    response: coded(jobRpc.begin.response, { v, granted: [id] }),
  },
  'jobs/ended': {
    request: coded(jobRpc.ended.request, { v, term, reports: [report] }),
    response: coded(jobRpc.ended.response, { v, settled: [id] }),
  },
  'jobs/owner': {
    request: coded(jobRpc.owner.request, { v, term, ...work, owner: peer }),
    response: coded(jobRpc.owner.response, { v, owned: true }),
  },
  'jobs/assign': {
    request: coded(jobRpc.assign.request, { v, term, jobs: [{ ...attempt, ...work }] }),
    response: coded(jobRpc.assign.response, { v, unfit: [id] }),
  },
  'jobs/ask': {
    request: coded(jobRpc.ask.request, { v, term, jobs: [attempt] }),
    response: coded(jobRpc.ask.response, { v, jobs: [{ id, state: 'ended', report }] }),
  },
  'jobs/state': {
    request: coded(jobRpc.state.request, { v, term }),
    response: coded(jobRpc.state.response, { v, manifest: bytes(9) }),
  },
  'jobs/chunk': {
    request: coded(jobRpc.chunk.request, { v, term, hashes: [bytes(32)] }),
    response: coded(jobRpc.chunk.response, { v, chunks: [bytes(9)] }),
  },
  'jobs/store': {
    request: coded(jobRpc.store.request, { v, term, manifest: bytes(9), chunks: [bytes(8)] }),
    response: coded(jobRpc.store.response, { v, missing: [bytes(32)] }),
  },
};

const vote = { term, epoch, candidate: self };
const election = { term, epoch, leader: self, votes: [signVote(clusterId, ada, vote)] };
const job: Job = {
  ...attempt,
  ...work,
  state: 'done',
  owner: null,
  began: true,
  term,
  failures: 1,
  past: [{ peer: self, attempt: 1 }],
  leaseMs: 60_000,
  createdAt: timeMs,
  endedAt: timeMs + 1,
  submitted: 3,
  ended: 4,
  doneBy: peer,
  result: 'refreshed',
};
const snapshot = signSnapshot({ version: 4, jobs: new Map([[id, job]]) }, term, ada, clusterId);
const [chunkHash] = snapshot.signed.manifest.chunks;

export const payloads: Record<string, Samples> = {
  leader: {
    vote: sample(
      vote,
      (value) => signVote(clusterId, ada, value),
      (envelope) => openVote(clusterId, envelope),
    ),
    certificate: sample(
      election,
      (value) => certifyElection(chain, value),
      (encoded) => verifyLeaderCertificate(encoded, chain),
    ),
    record: sample(
      { certificate: certifyElection(chain, election), seq: 3, time: timeMs },
      (head) => signLeaderHead(clusterId, ada, head),
      (envelope) => openLeaderHead(envelope, chain),
    ),
  },
  'job table': {
    manifest: sample(
      { term, stateVersion: 4 },
      () => snapshot.signed.bytes,
      (envelope) => openManifest(envelope, clusterId).manifest,
    ),
    chunk: sample(
      [job],
      () => [...snapshot.chunks.values()][0]!,
      (chunk) => openChunk(chunkHash!, chunk).jobs,
    ),
  },
};
