/**
 * Leaves a conditional write undecided in a data archive. Running voters keep a ballot for only a
 * few milliseconds, so the ballots are written to the databases of stopped hosts.
 * @module
 */
import { utf8Bytes } from '../../src/base/bytes.ts';
import { contentPin } from '../../src/base/codec.ts';
import { createSigner } from '../../src/base/envelope.ts';
import { passphraseFile } from '../../src/mpc/keys/keyfile.ts';
import { TABLES } from '../../src/node/records/content-copies.ts';
import { loadGenesis } from '../../src/storage/cluster.ts';
import { dataDirPaths } from '../../src/storage/datadir-paths.ts';
import { loadIdentity } from '../../src/storage/identity.ts';
import { openStore } from '../../src/storage/store.ts';
import { BallotStore } from '../../src/ucxl/versions/conditional/ballot-store.ts';
import { toWire } from '../../src/ucxl/versions/conditional/proposals.ts';
import { DEFAULT_TYPE, signVersion } from '../../src/ucxl/versions/store/version.ts';
import type { ArchivedCluster } from '../../test/support/archived-cluster.ts';

/**
 * Has two voters accept the first version of an address, as if its writer had then crashed.
 * @param at a canonical address without a version selector.
 */
export async function storeUndecidedWrite(
  cluster: ArchivedCluster,
  at: string,
  text: string,
): Promise<void> {
  const writer = dataDirPaths(cluster.node(0).dataDir);
  const identity = await loadIdentity(writer, passphraseFile(cluster.passphraseFile));
  const genesis = await loadGenesis(writer);
  if (!identity || !genesis) throw new Error(`${writer.dir} is not initialized`);
  const content = utf8Bytes(text);
  const version = signVersion(createSigner(identity), genesis.clusterId, {
    at,
    seq: 1,
    parents: [],
    timeMs: Date.now(),
    pin: contentPin(content),
    size: content.length,
    type: DEFAULT_TYPE,
  });
  for (const { dataDir } of cluster.nodes.slice(0, 2)) {
    const store = await openStore(dataDirPaths(dataDir).db, 'existing');
    try {
      const ballots = await BallotStore.open(store.root.sub(TABLES.versions), 0);
      await ballots.set(
        { at, seq: version.seq, owner: version.author, sinceMs: 0 },
        { promised: 1, accepted: { round: 1, proposal: toWire({ version, content }) } },
      );
    } finally {
      await store.close();
    }
  }
}
