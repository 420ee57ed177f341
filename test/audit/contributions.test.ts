/** Tests that the audit log finds its fields in what the parsers report. */
import { encodeFunctionData, erc20Abi, serializeTransaction, toBytes } from 'viem';
import { expect, it } from 'vitest';
import { contributionEvents } from '../../src/audit/contributions.ts';
import { parseKeccakMessage } from '../../src/formats/ethereum/parse.ts';
import { encodeJws, parseJws } from '../../src/formats/jws.ts';

const session = { sessionId: 'aa', requester: 'self', key: 'pay', keyId: 'bb', messageHash: 'cc' };

it('records the chain, nonce, recipient and token amount of a transaction', () => {
  const [token, recipient] = [`0x${'11'.repeat(20)}`, `0x${'22'.repeat(20)}`] as const;
  const args = [recipient, 2n ** 200n] as const;
  const data = encodeFunctionData({ abi: erc20Abi, functionName: 'transfer', args });
  const transaction = { chainId: 10, nonce: 7, to: token, gas: 90_000n, maxFeePerGas: 1n, data };
  const message = toBytes(serializeTransaction(transaction));
  const what = parseKeccakMessage('ecdsa-secp256k1', { message, groupKey: new Uint8Array() });
  expect(contributionEvents({ ...session, path: 'm/0/7', what })).toMatchObject([
    {
      details: {
        path: 'm/0/7',
        chain: '10',
        nonce: '7',
        to: token,
        tokenTo: recipient,
        tokenAmount: String(2n ** 200n),
      },
    },
  ]);
});

it('keeps padded claims from pushing the others out of the first row, which is always written', () => {
  const [jti, iss] = ['€'.repeat(2_000), 'i'.repeat(2_000)];
  const payload = JSON.stringify({ jti, iss, sub: 'admin', exp: 9 });
  const message = encodeJws('{"alg":"EdDSA"}', payload);
  const what = parseJws({ message, groupKey: new Uint8Array() });
  const rows = what ? contributionEvents({ ...session, what }).map(({ details }) => details) : [];
  expect(rows[0]).toMatchObject({ jti: expect.stringMatching(/^€+…$/), sub: 'admin', exp: '9' });
  expect(Object.assign({}, ...rows)).toMatchObject({ jti, iss });
});
