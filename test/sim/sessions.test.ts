/** Runs the session simulator with the first 200 seeds and with regression seeds. */
import { expect, it } from 'vitest';
import { sessionsHold, simulate } from './campaigns.ts';

/** Precedes a seed whose scenario has no bursts. */
const ONE_SEED = ['--no-bursts', '--seeds', '1', '--from'];

it('upholds S1 to S7, N1, N2, K1, K2 and K4 for 200 seeds', () =>
  sessionsHold({ from: 1, seeds: 200 }));

it('upholds them for 200 seeds with ECDSA keys, crashes in each round and a cheating signer', async () => {
  const { code, output } = await simulate('sessions', ['--ecdsa', '--seeds', '200']);
  expect(code, output).toBe(0);
  // Guard against runs that pass because nothing happens in them.
  for (const what of ['signatures', 'in round 1', 'in round 2', 'in round 3', 'setups revoked']) {
    expect(output).toMatch(new RegExp(`[1-9]\\d* ${what}`));
  }
  expect(output).toMatch(/[1-9]\d* takeovers, [1-9]\d* refused items/);
});

it('does not deadlock two ECDSA sessions of one request after a holder refused both', async () => {
  const flags = ['--ecdsa', ...ONE_SEED, '105054'];
  const { code, output } = await simulate('sessions', flags);
  expect(code, output).toBe(0);
});

it('completes an ECDSA session that only the last holder in the takeover order still runs', async () => {
  const flags = ['--ecdsa', ...ONE_SEED, '1919162389'];
  const { code, output } = await simulate('sessions', flags);
  expect(code, output).toBe(0);
});

it.for([
  ['a session', '500000987'],
  ['a retry after its requester was paused', '700003866'],
] as const)(
  'completes %s although the ECDSA takeover first picks a dead signer',
  async ([, seed]) => {
    const { code, output } = await simulate('sessions', ['--ecdsa', ...ONE_SEED, seed]);
    expect(code, output).toBe(0);
  },
);

it("answers a request that waits for a peer's session whose record cannot be written", async () => {
  const flags = ['--ecdsa', ...ONE_SEED, '700001670', '--trace'];
  const { code, output } = await simulate('sessions', flags);
  expect(code, output.slice(-2_000)).toBe(0);
  expect(output).toMatch(/-> .* signature of \S+ by h1: DISK_FAILED/);
});

it.for([
  ['a holder missed the cancellation of a session', '620000852'],
  ['only the requester has heard of a refusal', '640001267'],
  ["a host replaces a reshare's link with its rival at once", '630000524'],
  ['a result arrives after its author has lost power', '640004607'],
] as const)('keeps the invariants if %s', async ([, seed]) => {
  const { code, output } = await simulate('sessions', ['--ecdsa', ...ONE_SEED, seed]);
  expect(code, output).toBe(0);
});

it.for([
  ['a copy of a holder repeats the numbers of its nonces', '4497'],
  ["a result's author restarts before its power failure is noticed", '762'],
  ['the leases of two equal requests expire together', '263'],
  ['a session is stuck as soon as it resumes', '12924'],
  ['an item resumes long after its coordinator has asked for it', '2896'],
] as const)('keeps the invariants during bursts if %s', async ([, seed]) => {
  const { code, output } = await simulate('sessions', ['--seeds', '1', '--from', seed]);
  expect(code, output).toBe(0);
});

it('answers equal ECDSA requests of two hosts, one of which picks a signer that is down', async () => {
  const flags = ['--ecdsa', '--seeds', '1', '--from', '1446387578'];
  const { code, output } = await simulate('sessions', flags);
  expect(code, output).toBe(0);
});

it('does not fork a key if operators ask for two reshares at once', async () => {
  const flags = ['--ecdsa', ...ONE_SEED, '1435468039', '--trace'];
  const { code, output } = await simulate('sessions', flags);
  expect(code, output.slice(-2_000)).toBe(0);
  expect(output).not.toContain('key resolve');
});

it('produces the same trace for the same seed', async () => {
  for (const seed of ['3', '42']) {
    const flags = ['--seeds', '1', '--from', seed, '--trace'];
    const [first, second] = [await simulate('sessions', flags), await simulate('sessions', flags)];
    const lines = (output: string): readonly string[] => output.split('\n').slice(0, -2);
    expect(lines(first.output).length).toBeGreaterThan(50);
    expect(lines(second.output)).toEqual(lines(first.output));
  }
});

it.each([
  410564, 427195, 438992, 478626, 479775, 545251, 903103, 903766, 904997, 906315, 931848, 1037242,
  2004208, 3012707,
])('upholds the invariants for regression seed %i', async (seed) => {
  const { code, output } = await simulate('sessions', [...ONE_SEED, `${seed}`]);
  expect(code, output).toBe(0);
});
