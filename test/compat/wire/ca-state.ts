/** Samples of the peer messages of a managed CA, and of its claims. */
import { caAcme } from '../../../src/ca/acme/messages.ts';
import { caSync, claimCodec } from '../../../src/ca/service/messages.ts';
import { bytes, coded, keyId, peer, type Samples, timeMs } from './sample.ts';

const { request, response } = caSync;
const id = 'ef'.repeat(32);
const attribution = { source: 'manual', via: peer, by: 'login ada' } as const;
const certificates = [{ ...attribution, certificate: bytes(9) }];
const leaf = { serial: '4f01', subject: 'CN=db', names: ['db.lab'], from: 0, until: timeMs };
const filter = { name: 'db.lab', user: 'ada', serial: '4f01', expiresAfter: 0, expiresBefore: 1 };

export const topics: Record<string, Samples> = {
  'ca/acme': {
    validate: coded(caAcme.request, { op: 'validate', keyId, jws: bytes(9) }),
    finalize: coded(caAcme.request, { op: 'finalize', keyId, jws: bytes(9) }),
    status: coded(caAcme.request, { op: 'status', keyId, serial: '4f01' }),
    response: coded(caAcme.response, {
      results: [
        { index: 0, type: 'http-01' },
        { index: 1, type: 'dns-01', failure: { type: 'dns', detail: 'no record' } },
      ],
      certificate: bytes(9),
    }),
    'response while probing': coded(caAcme.response, {
      results: [],
      probing: [{ index: 0, type: 'http-01' }],
    }),
  },
  'ca/sync': {
    summary: coded(request, { op: 'summary', keyId }),
    chain: coded(request, { op: 'chain', keyId }),
    list: coded(request, { op: 'list', keyId, id }),
    digests: coded(request, { op: 'digests', keyId }),
    range: coded(request, { op: 'range', keyId, range: 'ef', known: [id] }),
    search: coded(request, { op: 'search', keyId, filter, after: id }),
    'add-chain': coded(request, { op: 'add-chain', keyId, chain: [bytes(9)] }),
    'add-certificates': coded(request, { op: 'add-certificates', keyId, certificates }),
    'add-list': coded(request, { op: 'add-list', keyId, list: bytes(9), serials: ['4f01'] }),
    'add-list, routine': coded(request, {
      op: 'add-list',
      keyId,
      list: bytes(9),
      serials: ['4f01'],
      isRoutine: true,
    }),
    response: coded(response, {
      summary: { chain: id, lists: [id], inventory: id, isWaiting: false },
      chain: [bytes(9)],
      list: bytes(9),
      digests: [['ef', { n: 1, sum: new Uint8Array(32) }]],
      certificates,
      entries: [{ ...attribution, ...leaf, id, role: 'server', isSigned: false }],
      floor: '12',
    }),
  },
};

export const payloads = {
  'CA claim': {
    list: coded(claimCodec, { kind: 'list', from: timeMs, serials: ['4f01'] }),
    'list, routine': coded(claimCodec, {
      kind: 'list',
      from: timeMs,
      serials: ['4f01'],
      isRoutine: true,
    }),
    listener: coded(claimCodec, { kind: 'listener' }),
    acme: coded(claimCodec, { kind: 'acme', jws: bytes(9) }),
  },
};
