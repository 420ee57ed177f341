/**
 * Runs every attack of the Byzantine attack matrix (matrix.ts) against each protocol that it applies
 * to, with three and with five parties.
 */
import { describe, expect, it } from 'vitest';
import './dkg.ts';
import './signing.ts';
import { EXEMPTIONS, PROTOCOLS, ROWS, type Row, SIZES, testOf } from './matrix.ts';

const rows = Object.keys(ROWS) as Row[];

describe.each(rows)('%s', (row) => {
  for (const protocol of PROTOCOLS) {
    const run = testOf(row, protocol);
    if (run === undefined) continue;
    it.each(SIZES)(`S5: ${ROWS[row]}: ${protocol}, %i parties`, (size) => run(size));
  }
});

describe('the attack matrix', () => {
  it('has a test or an exemption in every cell', () => {
    const lines: string[] = [];
    const holes: string[] = [];
    for (const row of rows) {
      const cells = PROTOCOLS.map((protocol) => {
        const excuse = EXEMPTIONS[row]?.[protocol];
        const tried = testOf(row, protocol) !== undefined;
        if (tried === (excuse !== undefined)) holes.push(`${row}/${protocol}`);
        return (tried ? SIZES.join('+') : '-').padEnd(8);
      });
      lines.push(`${cells.join(' ')} ${ROWS[row]}`);
    }
    const head = PROTOCOLS.map((protocol) => protocol.padEnd(8)).join(' ');
    console.log([head, ...lines].join('\n'));
    for (const row of rows) {
      for (const [protocol, why] of Object.entries(EXEMPTIONS[row] ?? {})) {
        console.log(`- ${ROWS[row]}, ${protocol}: ${why}`);
      }
    }
    expect(holes).toEqual([]);
  });
});
