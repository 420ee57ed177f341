/** Tests the notes of `bzzz doctor`, and the search for the hosts that they name. */
import { expect, it } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { warning } from '../../../src/base/warning.ts';
import { loadConfig } from '../../../src/config/load.ts';
import { sharedSettings } from '../../../src/config/shared.ts';
import type { NodeFacts } from '../../../src/net/diagnostics/types.ts';
import { ownTags } from '../../../src/node/own-tags.ts';
import { diagnose } from '../../../src/status/doctor/diagnose.ts';
import { notesOf } from '../../../src/status/doctor/notes.ts';
import { restBlockers } from '../../../src/status/rest-blockers.ts';
import { member, running } from './facts.ts';

const TIMEOUT = { BZZZ_ELECTION_TIMEOUT: '1s' };

/** Returns the announcement of a host with this environment. */
async function host(number: number, env: Record<string, string> = {}) {
  const effective = await loadConfig({ env: { HOME: '/nowhere', ...env } });
  return {
    peerId: `peer${number}` as PeerId,
    capabilities: { suites: [], protocols: ownTags(effective) },
    settings: sharedSettings(effective),
  };
}
type Host = Omit<Awaited<ReturnType<typeof host>>, 'settings'>;

const blockers = (
  self: Host,
  others: readonly Host[],
  { connected = true, isEnabled = true } = {},
) =>
  restBlockers({
    leadership: { isEnabled },
    network: {
      announcer: { self: () => self },
      peers: () => others.map((announcement) => ({ connected, announcement })),
    },
  });

function notes(facts: Partial<NodeFacts>): readonly string[] {
  const all = running({ members: [2, 3, 4, 5].map((number) => member(number)), ...facts });
  expect(diagnose(all)).toEqual([]);
  return notesOf(all.node!).map(({ id, text }) => `${id}: ${text.split(', so ')[0]}`);
}

it('reports a note without a finding, which would change the exit code', () => {
  const warnings = [warning('slow-host', 'it is on', 'turn it off')];
  expect(notes({ warnings })).toEqual(['slow-host: it is on']);
});

it('reports risky rules without a finding', () => {
  const riskyKeys = [{ name: 'tokens', warnings: ['rule jws allows any other claim'] }];
  expect(notes({ riskyKeys })).toEqual(['risky-rule: key tokens: rule jws allows any other claim']);
});

it('names the hosts that keep the election from resting, grouped by cause', async () => {
  const { settings, ...undisclosed } = await host(4, TIMEOUT);
  const restBlockers = blockers(await host(1, TIMEOUT), [
    await host(2, TIMEOUT),
    await host(3, { ...TIMEOUT, BZZZ_HEARTBEAT_INTERVAL: '50ms' }),
    undisclosed,
    await host(6, { BZZZ_REPLICATION: '3' }),
  ]);
  expect(notes({ restBlockers })).toEqual([
    'fixed-timing: election.timeout is set on this host and n2',
    'fixed-timing: election.heartbeat_interval and election.timeout are set on n3',
    'fixed-timing: election.heartbeat_interval or election.timeout is set on n4',
  ]);
});

it('names the election timing settings to remove', async () => {
  const remedy = async (self: Host, ...others: readonly Host[]) => {
    const { node } = running({ members: [member(2)], restBlockers: blockers(self, others) });
    return notesOf(node!)[0]?.remedy;
  };
  const from = "from the configuration file or the daemon's environment";
  expect(await remedy(await host(1, TIMEOUT), await host(2, TIMEOUT))).toContain(
    `remove election.timeout ${from} on this host and n2, then restart their daemons`,
  );
  const { settings, ...undisclosed } = await host(2, TIMEOUT);
  expect(await remedy(await host(1), undisclosed)).toContain(
    `remove election.heartbeat_interval and election.timeout ${from} on n2, then restart its daemon`,
  );
});

it('ignores offline hosts, and all hosts if elections are disabled', async () => {
  const [self, other] = [await host(1), await host(2, TIMEOUT)];
  expect(blockers(self, [other], { connected: false })).toEqual([]);
  expect(blockers(self, [other], { isEnabled: false })).toEqual([]);
});

it('reports overload, and nothing on a healthy host', () => {
  expect(notes({})).toEqual([]);
  expect(notes({ graceMs: 2_340 })).toEqual([
    'overloaded: this host is short of CPU time and has extended its timeouts by 2.3 s',
  ]);
});

it('notes the addresses that this host does not announce', () => {
  const omittedAddresses = ['172.17.0.1:4750'];
  const text = 'this host announces only 16 of its 17 addresses, and leaves out 172.17.0.1:4750';
  expect(notesOf(running({ omittedAddresses }).node!)).toMatchObject([
    { id: 'addresses-omitted', text },
  ]);
});
