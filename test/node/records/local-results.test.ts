/** Tests that direct access to signing results agrees with the record store about their location. */

import { expect, it } from 'vitest';
import type { RequestId } from '../../../src/base/brands.ts';
import { Counters } from '../../../src/dht/counters.ts';
import { createRules } from '../../../src/dht/rules.ts';
import { Journal } from '../../../src/dht/storage/journal.ts';
import { resultAddress } from '../../../src/mpc/protocols/sign/machine/result.ts';
import { LocalResults } from '../../../src/node/records/local-results.ts';
import { prepareRecord } from '../../../src/ucxl/locations.ts';
import { recordNamespaces } from '../../../src/ucxl/namespaces.ts';
import { parseConcrete } from '../../../src/ucxl/parse.ts';
import { memoryDatastore } from '../../dht/fake-kad.ts';
import { memoryKeyValue, quietLogger, testRandom } from '../../support/world.ts';
import { CLUSTER, hashOf, rules as recordRules, signBody, signers } from '../../ucxl/support.ts';

const requestId = hashOf('request') as RequestId;
const address = resultAddress(CLUSTER, requestId);
const [first, second] = [signBody(signers[0]!, requestId), signBody(signers[1]!, requestId)];
const { location, value } = prepareRecord(recordRules, parseConcrete(address), first);
/** The name under which the record store keeps the results. */
const name = `${location.namespace}/${location.suffix}`;

function open(journalled = new Map<string, Uint8Array>(), held = new Map<string, Uint8Array>()) {
  const rules = createRules(recordNamespaces(recordRules));
  const shared = { rules, counters: new Counters(), datastore: memoryDatastore(rules, held) };
  const disk = memoryKeyValue(journalled);
  const journal = new Journal({ ...shared, disk, log: quietLogger, random: testRandom('journal') });
  return new LocalResults({ ...shared, journal, recordRules });
}

it('keeps only the first result, where the record store looks for it', async () => {
  const held = new Map<string, Uint8Array>();
  const results = open(undefined, held);
  expect(await results.read(address)).toEqual([]);
  expect(await results.keep(address, first)).toEqual([]);
  expect(await results.keep(address, second)).toEqual([first]);
  expect(await results.read(address)).toEqual([first]);
  expect([...held]).toEqual([[name, value]]);
});

it('merges the journal with the datastore', async () => {
  const results = open(new Map([[name, value]]));
  await results.keep(address, second);
  expect(new Set(await results.read(address))).toEqual(new Set([first, second]));
});

it('ignores a corrupt replica', async () => {
  const corrupt = new Map([[name, value.subarray(1)]]);
  expect(await open(corrupt, corrupt).read(address)).toEqual([]);
});

it('refuses to keep the result of another request', async () => {
  const other = signBody(signers[0]!, hashOf('other'));
  await expect(open().keep(address, other)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
});
