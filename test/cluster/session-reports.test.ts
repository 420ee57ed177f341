/**
 * Session reports and host registry records, as seen by members that were offline. These tests
 * stop most hosts, so they do not use the shared cluster.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import type { SessionResponse } from '../../src/mpc/api/responses.ts';
import type { ResolveResponse } from '../../src/schemas/schemas.ts';
import { series } from '../../src/ucxl/address.ts';
import { registryAddress } from '../../src/ucxl/protocol-addresses.ts';
import { Cluster, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';

describe('with most hosts offline', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    // Disable the cache, so that each read reflects the current replicas.
    cluster = await Cluster.start(5, { BZZZ_CACHE_ENABLED: 'false' });
  });
  afterAll(() => cluster?.stop());

  it('a member that was offline learns why key generation failed, while all participants are offline', async () => {
    const [a, b, c, other, away] = [0, 1, 2, 3, 4].map((i) => cluster.node(i));
    if (!a || !b || !c || !other || !away) throw new Error('five hosts');
    await away.kill();
    await c.kill('SIGSTOP');
    const participants = [a, b, c].map(({ peerId }) => peerId).join(',');
    const requestArgs = [
      'key',
      'create',
      'lost',
      '--threshold',
      '2',
      '--participants',
      participants,
    ];
    const failed = await a.cli([...requestArgs, '--timeout', '8s']);
    expect(failed.code).not.toBe(0);
    const all = await a.get<SessionResponse[]>('/v1/sessions');
    const sid = all.find(({ key }) => key === 'lost')?.sessionId ?? 'none';
    const { addresses } = await a.json<SessionResponse>(['session', 'show', sid]);
    const report = addresses?.events.find((at) => at.endsWith(`/${b.peerId}`)) ?? 'none';
    for (const at of [addresses?.proposal ?? 'none', report, `${addresses?.events[0]}`]) {
      await until(`${at} is on another host`, async () => {
        const { holders } = await a.json<ResolveResponse>(['resolve', at]);
        return holders.includes(other.peerId);
      });
    }

    for (const party of [a, b, c]) await party.kill();
    await away.start();
    const typed = steps('keys:why', { SESSION: sid, REPORT: report });
    const shown = await until('it is told', () => type(away, typed));
    expect(shown).toMatch(/^state +expired/m);
    expect(shown).toMatch(new RegExp(`timed out in phase \\S+; no response from: ${c.name}$`, 'm'));
    expect(await away.json<ResolveResponse>(['resolve', report])).toMatchObject({
      writer: b.peerId,
      type: 'application/vnd.bzzz.session-events+cbor',
      version: null,
    });

    // It has had no announcement from that host since it started, but another member has one.
    const registrySeries = series(registryAddress('lab', a.peerId as PeerId));
    const last = await until('it is known to be silent', async () => {
      const found = await away.json<ResolveResponse>(['resolve', registrySeries]);
      return found.stale && found;
    });
    expect(last.writer).toBe(a.peerId);
  });
});
