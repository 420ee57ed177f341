/** Compares the summaries that policy programs receive with those of release 7c34aee0. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { parseMessage } from '../../../src/formats/parse-message.ts';
import { checkProgram, type PolicyHook } from '../../../src/mpc/policy/policy-program.ts';
import { stableSummary } from '../../../src/mpc/policy/stable-summary.ts';
import { SIGNED, type Signed, signed } from '../../formats/vectors/vectors.ts';

/** Returns the summary that a policy program receives for a message. */
async function summaryOf(vector: Signed): Promise<string> {
  const hook = vi.fn<PolicyHook>(async () => ({ ok: true }));
  const session = { proposal: { messageHash: new Uint8Array(32) } };
  const request = {
    key: {},
    options: { path: [] },
    message: vector.message,
    parsed: () => parseMessage(vector),
  };
  await checkProgram(hook, session as never, request as never);
  return hook.mock.calls[0]![0].what.text;
}

it('every test vector has the summary that the release gave it', async () => {
  const file = join(import.meta.dirname, '../../compat/summaries-7c34aee0.txt');
  const current = await Promise.all(
    SIGNED.map(async (one) => `${one.name}: ${await summaryOf(one)}\n`),
  );
  expect(current.join('')).toBe(readFileSync(file, 'utf8'));
});

it('keeps the warning about a key that is not the signing key', async () => {
  const groupKey = new Uint8Array(32).fill(1);
  expect(await summaryOf({ ...signed('ssh login'), groupKey })).toContain(', with another key');
  expect(await summaryOf({ ...signed('host certificate'), groupKey })).toContain(
    ', of another authority',
  );
});

it.each([
  ['git commit', 'the text shown with it is another one'],
  ['file signed by minisign', 'the file shown with it is another one'],
])('keeps the warning about content that does not match: %s', async (name, warning) => {
  expect(await summaryOf({ ...signed(name), preimage: Uint8Array.of(1) })).toContain(warning);
});

it('leaves text from the message unchanged', () => {
  expect(
    stableSummary({ form: 'ssh-login', text: 'SSH login as "SSH login as root"', fields: {} }),
  ).toBe('ssh login as "SSH login as root"');
  const text = 'git commit by Ada: Remove the file with hash abc';
  expect(stableSummary({ form: 'ssh-sig', text, fields: {} })).toBe(text);
});
