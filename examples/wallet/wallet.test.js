import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from 'bzzz-client';
import { recoverTransactionAddress } from 'viem';
import { completePayment, openAccount, signPayment } from './wallet.js';

test('a payment is valid only for the customer who signed it', async (t) => {
  const bzzz = connect({ backend: 'mock' });
  t.after(() => bzzz.close());
  const from = await openAccount(bzzz, 'ada');
  const to = await openAccount(bzzz, 'bob');
  const payment = await signPayment(bzzz, 'ada', { chainId: 1, to, value: 1n, maxFeePerGas: 1n });

  const serializedTransaction = await completePayment(bzzz, payment);
  assert.equal(await recoverTransactionAddress({ serializedTransaction }), from);
  await assert.rejects(completePayment(bzzz, { ...payment, customer: 'bob' }), /did not sign/);
});
