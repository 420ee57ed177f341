/**
 * Injects a fault at each step of resharing and key generation, which give shares to new holders.
 */
import { describe } from 'vitest';
import { generation, reshare } from '../support/faults/protocols.ts';
import { faultTests } from '../support/faults/suite.ts';

describe('S1, S3, S4, S5, K2, K4: holders sign, sessions terminate, nothing is lost, nobody is blamed', () => {
  faultTests([reshare, generation], 48);
});
