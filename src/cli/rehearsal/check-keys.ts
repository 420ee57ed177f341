/**
 * Waits until the restored hosts have recovered their keys, and tests each one. A test is an
 * ordinary request, so the holders apply the key's rules to it.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { KeyId } from '../../base/brands.ts';
import { equalBytes } from '../../base/bytes.ts';
import { errorText, toBzzzError } from '../../base/errors.ts';
import { wrapFileKey } from '../../frontends/age-plugin/wrap.ts';
import { persistentHolders } from '../../mpc/certificate/consents.ts';
import type { Caller } from '../../mpc/protocols/decrypt/service.ts';
import type { Party } from '../../mpc/service/party.ts';
import type { KeyInfo } from '../../mpc/types.ts';
import type { Node } from '../../node/node.ts';
import { isDecryptionSuite } from '../../threshold/suite-names.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import { failure, ruleAgainstTest, TEST_MESSAGE, type Verdict } from './plan.ts';

/** The rehearsal gives up on the remaining keys if none was recovered for this long. */
const STALL_MS = 120_000;
const POLL_MS = 250;
/** A host may be busy or not yet ready just after the recovery. */
const ATTEMPTS = 5;
const RETRY_MS = 1_000;
const CONCURRENT_TESTS = 4;
const FILE_KEY_BYTES = 16;

/** @param keys as the snapshot has them. */
export async function checkKeys(
  nodes: readonly Node[],
  keys: readonly KeyInfo[],
  onProgress: (step: string) => void,
): Promise<ReadonlyMap<KeyId, Verdict>> {
  const verdicts = new Map<KeyId, Verdict>();
  const holdersOf = (key: KeyInfo): readonly Node[] =>
    nodes.filter(({ roster }) => persistentHolders(key).includes(roster.self));
  const isPending = (key: KeyInfo): boolean =>
    holdersOf(key).some(({ party }) => party.restoration.includes(key.keyId));
  let pending = keys;
  let deadline = performance.now() + STALL_MS;
  while (pending.length > 0 && performance.now() < deadline) {
    onProgress(`recovering keys (${keys.length - pending.length} of ${keys.length})`);
    await sleep(POLL_MS);
    const left = pending.filter(isPending);
    if (left.length < pending.length) deadline = performance.now() + STALL_MS;
    pending = left;
  }
  for (const key of pending) {
    const [obstacle] = holdersOf(key).flatMap(({ party }) => party.restoration.warnings());
    verdicts.set(key.keyId, failure(`it was not recovered: ${obstacle ?? 'timed out'}`));
  }

  const queue = keys.filter(({ keyId }) => !verdicts.has(keyId)).values();
  const work = async (): Promise<void> => {
    for (const key of queue) {
      onProgress(`testing keys (${verdicts.size} of ${keys.length})`);
      verdicts.set(key.keyId, await withRetries(() => testKey(key, holdersOf(key), nodes)));
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_TESTS }, work));
  return verdicts;
}

async function withRetries(test: () => Promise<Verdict>): Promise<Verdict> {
  for (let attempt = 1; ; attempt++) {
    const verdict = await test().catch((thrown: unknown) =>
      failure(errorText(toBzzzError(thrown))),
    );
    if (verdict.status === 'works' || attempt === ATTEMPTS) return verdict;
    await sleep(attempt * RETRY_MS);
  }
}

async function testKey(
  key: KeyInfo,
  holders: readonly Node[],
  nodes: readonly Node[],
): Promise<Verdict> {
  for (const { party, roster, network } of holders) {
    const { status } = party.key(key.keyId);
    if (status !== 'active')
      return failure(`it is ${status} on ${network.names.reference(roster.self)}`);
  }
  // A recovery can change the requesters, but no other rule.
  const requesters = holders[0]?.party.findKey(key.keyId).requesters ?? [];
  const hosts = nodes.map(({ roster }) => roster.self);
  const rules = { ...key, requesters: hosts.filter((peer) => requesters.includes(peer)) };
  const reason = ruleAgainstTest(rules, hosts) ?? null;
  const requester = [...holders, ...nodes].find(({ roster }) => requesters.includes(roster.self));
  const [test, isPassed] =
    reason !== null || requester === undefined
      ? (['possession', await provesShares(key, holders)] as const)
      : isDecryptionSuite(key.suite)
        ? (['decryption', await decrypts(key, requester.party)] as const)
        : (['signature', await signs(key, requester.party)] as const);
  return isPassed ? { status: 'works', test, reason } : failure(`the ${test} test failed`);
}

/** Challenges each holder to prove that it knows its share of the public key. */
async function provesShares({ keyId, threshold }: KeyInfo, [first]: readonly Node[]) {
  const redundancy = first?.party.redundancy;
  await redundancy?.check([keyId]);
  const reports = redundancy?.of(keyId).holders ?? [];
  return reports.filter(({ share }) => share === 'verified').length >= threshold;
}

async function signs({ keyId }: KeyInfo, party: Party): Promise<boolean> {
  const request = { key: keyId, message: TEST_MESSAGE, fresh: true };
  const { signature } = await party.sign(request, AbortSignal.timeout(STALL_MS));
  return party.verify(keyId, TEST_MESSAGE, Buffer.from(signature, 'hex'));
}

async function decrypts({ keyId, suite, groupKey }: KeyInfo, party: Party): Promise<boolean> {
  const caller: Caller = { permit: (keys) => keys, signal: AbortSignal.timeout(STALL_MS) };
  if (suite === 'x25519') {
    const recipient = suiteOf(suite).publicKeyBytes(groupKey);
    const fileKey = TEST_MESSAGE.slice(0, FILE_KEY_BYTES);
    const opened = await party.unwrapFileKey(recipient, [wrapFileKey(recipient, fileKey)], caller);
    return opened !== undefined && equalBytes(opened.plaintext, fileKey);
  }
  const header = { label: 'rehearsal', associatedData: new Uint8Array() };
  const { ciphertext } = party.encrypt(keyId, { ...header, plaintext: TEST_MESSAGE });
  const { plaintext } = await party.decrypt({ ...header, ciphertext }, caller);
  return equalBytes(plaintext, TEST_MESSAGE);
}
