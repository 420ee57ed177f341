// One threshold key for each chain, and one derivation path for each customer.
import { deriveAddress } from 'bzzz-client/addresses';

// Each key's first rule allows small payments, and its second needs an approver. The hosts enforce
// them, and the program's login cannot change them once the key exists.
const KEYS = {
  ethereum: {
    suite: 'ecdsa-secp256k1',
    allow: [
      'eth-tx:chain=11155111,fee=0.01ether,value=0.1ether,total=1ether/24h,path=m/0/*',
      'eth-tx:chain=11155111,fee=0.01ether,approvals=1,total=10ether/24h,path=m/0/*',
    ],
  },
  solana: {
    suite: 'ed25519',
    allow: [
      'sol-tx:fee=0.001sol,value=1sol,total=10sol/24h,path=m/0/*',
      'sol-tx:fee=0.001sol,approvals=1,total=100sol/24h,path=m/0/*',
    ],
  },
  bitcoin: {
    suite: 'secp256k1-tr',
    allow: [
      'btc-tx:fee=0.0005btc,value=0.01btc,total=0.1btc/24h,path=m/0/*',
      'btc-tx:fee=0.0005btc,approvals=1,total=1btc/24h,path=m/0/*',
    ],
  },
};

/** @param customer a number from 0 to 2,147,483,647, such as a row ID in your database. */
export const pathOf = (customer) => `m/0/${customer}`;

/** Creates the keys, or finds those of an earlier call. Returns what the application must store. */
export async function createKeys(bzzz) {
  const keys = {};
  for (const [chain, options] of Object.entries(KEYS)) {
    const { keyId } = await bzzz.createKey(`wallet-${chain}`, options);
    // An xpub has a checksum, so a damaged copy cannot yield a wrong address.
    keys[chain] = { keyId, xpub: await bzzz.exportKey(keyId, 'xpub') };
  }
  return keys;
}

/** Computes a customer's addresses from the public keys, without a login or a request. */
export function depositAddresses(keys, customer) {
  const path = pathOf(customer);
  return {
    ethereum: deriveAddress('ethereum', keys.ethereum.xpub, path),
    solana: deriveAddress('solana', keys.solana.xpub, path),
    bitcoin: deriveAddress('taproot', keys.bitcoin.xpub, path, { network: 'testnet' }),
  };
}
