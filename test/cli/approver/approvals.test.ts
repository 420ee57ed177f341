/** A host's pending requests together with the approver's client, and hosts that lie to it. */

import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { signStatement } from '../../../src/access/statements.ts';
import type { User } from '../../../src/access/types.ts';
import { StatementVerifier } from '../../../src/access/verifier.ts';
import { type KeyId, millis, type PeerId } from '../../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { type BzzzError, toBzzzError } from '../../../src/base/errors.ts';
import { encodeSshSig } from '../../../src/base/ssh-signature.ts';
import { reviewedSession } from '../../../src/cli/approver/session-view.ts';
import { signingText } from '../../../src/cli/commands/texts/sessions-text.ts';
import {
  type ApprovalHost,
  approveRequest,
  checkFullId,
  denyRequest,
  findRequest,
  listRequests,
  missingRequest,
  type Pending,
} from '../../../src/client/approver/requests.ts';
import { reviewRequest } from '../../../src/client/approver/review.ts';
import {
  failedBeforeHolders,
  isApprovalBacklog,
  isHostRefusal,
  isTransient,
} from '../../../src/client/retry-policy.ts';
import { pendingId } from '../../../src/mpc/api/approval-schemas.ts';
import { authorize } from '../../../src/mpc/policy/guard.ts';
import { hashRequest } from '../../../src/mpc/policy/request.ts';
import { parseOptions } from '../../../src/mpc/policy/request-options.ts';
import { row } from '../../../src/mpc/review/detail.ts';
import type { PendingApproval } from '../../../src/mpc/runtime/decisions.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { PendingRequests } from '../../../src/node/users/pending-requests.ts';
import { approvalNotification } from '../../../src/status/notify/messages.ts';
import { admin, CLUSTER, firstList, keyOf, loginKeyOf, user } from '../../access/support.ts';

const NOW = 1_800_000_000_000;
const VIA = '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA' as PeerId;
const KEY = {
  name: 'release',
  keyId: 'ab'.repeat(32) as KeyId,
  suite: 'ed25519',
  groupKey: keyOf('release').publicKey,
  purpose: '',
  guard: { approvals: 2 },
} as KeyInfo;
const OTHER_KEYS = Array.from({ length: 7 }, (_, i) => `0${i}`.repeat(32) as KeyId);
const may = ['approve:release'];
const JOBS = Array.from({ length: 9 }, (_, i) => `job${i}`);
const USERS = [
  admin('root'),
  user('dev', { may: ['sign:release', ...may] }),
  user('alice', {
    may,
    credentials: [...user('alice').credentials, ...user('alice2').credentials],
  }),
  user('bob', { may }),
  ...['x', 'y'].map((name) => user(name, { may: OTHER_KEYS.map((_, i) => `approve:key${i}`) })),
  user('carol', { may }),
  ...JOBS.map((name) => user(name, { may: ['sign:release'] })),
];
const listOf = (users: readonly User[]) =>
  firstList(users, {
    keys: [...OTHER_KEYS.map((id, i) => [`key${i}`, id] as const), ['release', KEY.keyId]],
  }).list;
const signerOf =
  (name: string, credential = name) =>
  async () => ({ ...loginKeyOf(credential, NOW), user: name });

/** Responses that replace the host's own, by the last word of the route. */
type Lies = Readonly<Record<string, unknown>>;

function setUp() {
  let list = listOf(USERS);
  let onChange = (): void => {};
  const timers = new Set<() => void>();
  const events: [string, unknown][] = [];
  const verifier = new StatementVerifier(CLUSTER, () => Promise.reject(new Error('unused')));
  const requests = new PendingRequests({
    verifier,
    emit: (kind, data) => void events.push([kind, data]),
    clock: {
      now: () => millis(0),
      wallMs: () => NOW,
      after(_ms, run) {
        timers.add(run);
        return () => void timers.delete(run);
      },
    },
    lists: {
      serving: () => list,
      onChange(listener) {
        onChange = () => listener({ previous: undefined, adopted: [] });
        return () => {};
      },
    },
  });

  function hostFor(name: string, lies: Lies = {}): ApprovalHost {
    type Input = { path?: { id: string }; body?: { approval: string; reason: string } };
    const unchecked = async (
      route: string,
      { path: params, body: json }: Input = {},
    ): Promise<unknown> => {
      const [word = '', id = '', reason = ''] = [route.split('/').at(-1), params?.id, json?.reason];
      if (word in lies) return lies[word];
      if (word === 'approvals') return requests.list(name);
      if (word === 'deny') return requests.deny(name, id, reason);
      if (word === 'message')
        return { message: (requests.content(name, id)!.message as Uint8Array).toBase64() };
      return requests.approve(
        name,
        id,
        new Uint8Array(Buffer.from(json?.approval ?? '', 'base64')),
        reason,
      );
    };
    const host = { name: 'attic', peerId: VIA, unchecked, until: (): unknown => host };
    return host as ApprovalHost;
  }

  async function find(name: string, lies?: Lies): Promise<Pending> {
    const listing = await listRequests(CLUSTER, [hostFor(name, lies)]);
    const [first] = listing.requests;
    if (first === undefined) throw missingRequest(listing, 'ID');
    return first;
  }

  return {
    requests,
    events,
    timers,
    hostFor,
    find,
    async request(message: Uint8Array = utf8Bytes('v1.2'), name = 'dev', path?: string) {
      const content = hashRequest(KEY, { message, options: parseOptions(KEY, { path }) }, CLUSTER);
      const subject = {
        action: 'sign',
        key: 'release',
        messageHash: content.messageHash,
        ...(path && { path }),
      } as const;
      const body = { user: name, subject, via: VIA, nonce: randomBytes(16), expires: NOW + 60_000 };
      const bytes = signStatement('request', body, loginKeyOf(name, NOW));
      const request = await verifier.verify('request', bytes);
      const evidence = { request, approvals: [], encoded: { request: bytes, approvals: [] } };
      const use = {
        operation: { action: 'sign', content },
        via: VIA,
        by: `login ${name}`,
        evidence,
      } as const;
      const recheck = () =>
        void authorize(list, { ...use, key: { ...KEY, guard: { approvals: 0 } } }, NOW);
      const client = new AbortController();
      const need = {
        key: KEY,
        needs: KEY.guard!.approvals,
        request,
        content,
        recheck,
        deadline: 60_000,
        signal: client.signal,
      };
      return { outcome: requests.collect(need).catch(toBzzzError), client, need };
    },
    approve: async (name: string, credential = name) =>
      (await approveRequest(await reviewRequest(await find(name)), signerOf(name, credential), ''))
        .view,
    state: (name = 'bob') => requests.list(name)[0]?.state,
    remove(...names: string[]): void {
      list = listOf(USERS.filter(({ name }) => !names.includes(name)));
      onChange();
    },
    /** Leaves a user only the credential with another name. */
    rotate(name: string, credential: string): void {
      const { credentials } = user(credential);
      list = listOf(list.users.map((one) => (one.name === name ? { ...one, credentials } : one)));
      onChange();
    },
  };
}

describe('a pending request', () => {
  it('counts each approver once, and never the requester', async () => {
    const { request, approve, timers } = setUp();
    const { outcome } = await request();
    await expect(approve('dev')).rejects.toThrow('their own request');
    expect(await approve('alice')).toMatchObject({ needs: 1, waitingFor: ['bob', 'carol'] });
    await expect(approve('alice')).rejects.toThrow('already approved');
    await expect(approve('alice', 'alice2')).rejects.toThrow('already approved');
    await expect(approve('bob', 'alice2')).rejects.toThrow('cannot act as');
    await approve('carol');
    expect(await outcome).toMatchObject({
      decisions: [{ by: 'login alice' }, { by: 'login carol' }],
    });
    expect(timers.size).toBe(0);
  });

  it('shows its path, also without its message', async () => {
    const world = setUp();
    await world.request(undefined, 'dev', 'm/0/7');
    for (const lies of [{}, { message: {} }]) {
      const review = await reviewRequest(await world.find('bob', lies));
      expect(review.details).toContainEqual(row('path', 'm/0/7'));
      expect(reviewedSession(review)).toMatchObject({ path: 'm/0/7', approval: { path: 'm/0/7' } });
    }
  });

  it('is hidden from other users, even administrators', async () => {
    const { request, requests, find } = setUp();
    await request();
    const { id } = (await find('dev')).view;
    expect(requests.list('root')).toEqual([]);
    expect(() => requests.content('job0', id)).toThrow('no such request');
    expect(() => requests.deny('root', id, '')).toThrow('no such request');
  });

  it('ends with one denial, and neither fails over nor can be sent again', async () => {
    const { request, requests, find, approve } = setUp();
    const { outcome, need } = await request();
    await approve('alice');
    await denyRequest(await find('alice'), 'wrong file');
    const error = (await outcome) as BzzzError;
    expect(error.message).toBe('user alice denied the request: wrong file');
    expect([
      isTransient(error),
      isHostRefusal('POST', '/v1/sign', error),
      failedBeforeHolders(error),
    ]).toEqual([false, false, false]);
    await expect(requests.collect(need)).rejects.toThrow('was denied');
  });

  it('cannot be denied after its release', async () => {
    const { request, find, approve } = setUp();
    await request();
    await approve('alice');
    await approve('bob');
    await expect(denyRequest(await find('carol'), '')).rejects.toMatchObject({
      details: { tooLate: true },
    });
  });

  it('ends at its deadline, with its client, and at shutdown', async () => {
    const { request, requests, timers } = setUp();
    const late = await request();
    for (const run of timers) run();
    expect(await late.outcome).toMatchObject({
      message: expect.stringContaining('2 more approvals'),
    });
    const left = await request();
    left.client.abort();
    expect(await left.outcome).toMatchObject({ code: 'INTERRUPTED' });
    const last = await request();
    requests.drain();
    expect(await last.outcome).toMatchObject({ code: 'DRAINING' });
    expect(requests.list('dev').map(({ state }) => state)).toEqual([
      'expired',
      'cancelled',
      'cancelled',
    ]);
  });

  it('loses the approval of a removed user, and ends if too few approvers remain', async () => {
    const { request, approve, remove, state } = setUp();
    await request();
    await approve('alice');
    remove('alice');
    expect(await approve('bob')).toMatchObject({ state: 'waiting', needs: 1 });
    remove('alice', 'carol');
    expect(state()).toBe('cancelled');
  });

  it("loses what a removed credential signed, although the credential's user stays", async () => {
    const { request, approve, rotate, state } = setUp();
    await request();
    await approve('alice');
    rotate('alice', 'alice2');
    expect(await approve('bob')).toMatchObject({ needs: 1, waitingFor: ['alice', 'carol'] });
    rotate('dev', 'dev2');
    expect(state()).toBe('cancelled');
  });

  it('ends when its requester is removed', async () => {
    const { request, remove, state } = setUp();
    await request();
    remove('job0');
    expect(state()).toBe('waiting');
    remove('dev');
    expect(state()).toBe('cancelled');
  });

  it.each([
    { limit: 'per user', admitted: [16, 8, 4, 2, 1, 1, 0], users: 1, message: new Uint8Array(1) },
    { limit: 'per host', admitted: [64, 32], users: 9, message: new Uint8Array(1) },
    { limit: 'in memory', admitted: [32, 16], users: 9, message: new Uint8Array(1_048_576) },
    { limit: 'on disk', admitted: [1, 1, 0], users: 1, message: { length: 128 * 1_048_576 } },
  ])('leaves half of the limit $limit to other keys', async ({ admitted, users, message }) => {
    const { request, requests } = setUp();
    const { need, client } = await request();
    client.abort();
    let count = 0;
    const add = (keyId: KeyId) => {
      const body = { ...need.request.body, user: JOBS[count++ % users], nonce: randomBytes(16) };
      return requests.collect({
        ...need,
        key: { ...KEY, keyId },
        request: { ...need.request, body },
        content: { ...need.content, message },
        signal: new AbortController().signal,
      } as typeof need);
    };
    for (const [i, limit] of admitted.entries()) {
      const before = requests.waitingCount;
      for (let n = 0; n < limit; n++) void add(OTHER_KEYS[i]!);
      expect(requests.waitingCount).toBe(before + limit);
      await expect(add(OTHER_KEYS[i]!)).rejects.toSatisfy(isApprovalBacklog);
    }
  });

  it('is announced with its approvers and its full ID', async () => {
    const { request, events, find } = setUp();
    await request();
    const announced = new Map(events).get('approval.pending') as PendingApproval;
    const { text } = approvalNotification([announced], 1, () => 'attic');
    expect(text).toMatch(/^dev \(reported\) on attic .* 2 approvals \(alice, bob(,| and) carol\)/);
    expect(text).toContain(`session approve ${(await find('bob')).view.id}`);
  });
});

describe('a lying host', () => {
  async function start(message?: Uint8Array) {
    const world = setUp();
    await world.request(message);
    return { ...world, real: await world.find('bob') };
  }

  it('cannot change anything that is displayed without changing the ID', async () => {
    const {
      find,
      real: { view, request },
    } = await start();
    const keys = [
      { name: 'test' },
      { suite: 'ristretto255' },
      { keyId: 'cd'.repeat(32) },
      { groupKey: 'cd'.repeat(32) },
    ];
    const bodies = [{ user: 'root' }, { subject: { ...request.subject, note: 'harmless' } }];
    for (const lie of [
      ...keys.map((one) => ({ key: { ...view.key, ...one } })),
      ...bodies.map((one) => ({ request: encode({ ...request, ...one }).toBase64() })),
    ]) {
      await expect(find('bob', { approvals: [{ ...view, ...lie }] })).rejects.toMatchObject({
        why: expect.stringContaining('does not match its ID'),
      });
    }
  });

  it('gets a useless approval if it shows another suite', async () => {
    const { real } = await start();
    const view = { ...real.view, key: { ...real.view.key, suite: 'ristretto255' as const } };
    const review = await reviewRequest({ ...real, view });
    await expect(approveRequest(review, signerOf('bob'), '')).rejects.toThrow('for another key');
  });

  it('cannot add lines to the display', async () => {
    const { find, real } = await start();
    const decision = { peerId: VIA, state: 'approved', by: 'login alice' };
    for (const field of ['peerId', 'by', 'reason']) {
      const view = { ...real.view, decisions: [{ ...decision, [field]: '\ntext  harmless' }] };
      await expect(find('bob', { approvals: [view] })).rejects.toMatchObject({
        code: 'BAD_MESSAGE',
      });
    }
  });

  it('cannot show another message', async () => {
    const { find } = await start();
    const pending = await find('bob', { message: { message: btoa('harmless') } });
    await expect(reviewRequest(pending)).rejects.toThrow('does not match the request');
  });

  it('cannot attach other content to a hash', async () => {
    const message = encodeSshSig({ namespace: 'file', hash: 'sha256', digest: sha256('harmful') });
    const { find } = await start(message);
    const display = async (shown: string): Promise<string> => {
      const lies = { message: { message: message.toBase64(), shown: btoa(shown) } };
      const { what, details } = await reviewRequest(await find('bob', lies));
      return JSON.stringify([what, details]);
    };
    expect(await display('harmful')).toContain('| harmful');
    expect(await display('harmless')).toMatch(/^(?!.*harmless).*does NOT match/);
  });

  it('cannot hide a message by claiming that it is large', async () => {
    const { find } = await start();
    const pending = await find('bob', { message: {} });
    const approve = async (copy?: Uint8Array) =>
      approveRequest(await reviewRequest(pending, copy), signerOf('bob'), '');
    await expect(approve()).rejects.toThrow('has not sent');
    await expect(approve(utf8Bytes('v1.3'))).rejects.toThrow('is not the message');
    expect((await approve(utf8Bytes('v1.2'))).view.needs).toBe(1);
  });

  it('cannot substitute a request with the same ID prefix', async () => {
    const { real, hostFor } = await start();
    expect(() => checkFullId(real, real.view.id.slice(0, 16))).toThrow('all 40 digits');
    const twice = await listRequests(CLUSTER, [hostFor('bob'), hostFor('bob')]);
    expect(() => findRequest(twice, real.view.id.slice(0, 16))).toThrow('ambiguous');
  });

  it("cannot pose as the host of another's request, or spoil the other hosts' lists", async () => {
    const { hostFor } = await start();
    const poser = { ...hostFor('bob'), name: 'cellar', peerId: 'other' as PeerId };
    const broken = hostFor('bob', { approvals: [{ id: 7 }] });
    const { requests, failures } = await listRequests(CLUSTER, [poser, broken, hostFor('bob')]);
    expect(requests.map(({ host }) => host.name)).toEqual(['attic']);
    expect(failures.map(({ error }) => error.code)).toEqual(['BAD_MESSAGE', 'BAD_MESSAGE']);
  });

  it('must confirm a denial', async () => {
    const {
      find,
      real: { view, request },
    } = await start();
    await expect(denyRequest(await find('bob', { deny: view }), '')).rejects.toThrow(
      'did not confirm',
    );
    const key = { ...view.key, name: 'test' };
    const deny = { ...view, key, id: pendingId(CLUSTER, request, key), state: 'denied' };
    await expect(denyRequest(await find('bob', { deny }), '')).rejects.toThrow('another request');
  });
});

it.each([
  [{ needs: 2 }, undefined],
  [{ needs: 3 }, 'no rule allows it with fewer approvals'],
  [{ needs: 3, isOverTotal: true }, 'it would exceed a total with fewer approvals'],
])('says why a request with %o waits', async (more, cause) => {
  const { requests, find } = setUp();
  const { need } = await setUp().request();
  void requests.collect({ ...need, ...more });
  const { approval } = reviewedSession(await reviewRequest(await find('bob')));
  const text = signingText(approval, () => 'attic');
  expect(/waits because (.*) \(reported by attic\)/.exec(text)?.[1]).toBe(cause);
});
