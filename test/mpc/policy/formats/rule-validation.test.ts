/**
 * Tests the validation and display of rules from a faulty host, which can send structures that the
 * rule parser would never produce.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ruleText, validateRules } from '../../../../src/mpc/policy/formats/rule-text.ts';
import type { FormatRule } from '../../../../src/mpc/types.ts';

const rule = (form: string, ...limits: (readonly [string, string])[]): FormatRule => ({
  form,
  limits,
});

describe('validateRules', () => {
  it.each([
    ['a value with a comma', [rule('ssh-cert', ['principal', 'ops,max=1h'])]],
    ['a value with a bidirectional control', [rule('jws', ['aud', 'wi\u202eki'])]],
    ['a value with a trailing space', [rule('jws', ['aud', 'wiki '])]],
    ['an empty value', [rule('jws', ['aud', ''])]],
    ['a duration that is not one', [rule('x509', ['max', 'soon'])]],
    ['a limit name with a separator', [rule('jws', ['aud=wiki,iss', 'lab'])]],
    ['an unknown limit with a comma', [rule('jws', ['scope', 'a,max=1h'])]],
    ['a format name with limits in it', [rule('ssh-cert:max=1h')]],
    ['formats that cannot be told apart', [rule('raw'), rule('minisign')]],
  ])('rejects %s, unless the key already has these rules', (_, rules) => {
    const refusal = expect.objectContaining({ code: 'BAD_REQUEST' });
    expect(() => validateRules(rules)).toThrow(refusal);
    expect(() => validateRules(rules, [rule('jws')])).toThrow(refusal);
    expect(() => validateRules(rules, structuredClone(rules))).not.toThrow();
  });

  it('accepts well-formed formats and limits from later versions', () => {
    expect(() => validateRules([rule('cose'), rule('jws', ['scope', 'read'])])).not.toThrow();
  });
});

describe('ruleText', () => {
  it('quotes a value that would look like a second limit', () => {
    expect(ruleText(rule('ssh-cert', ['principal', 'ops,max=1h']))).toBe(
      'ssh-cert:principal="ops,max=1h"',
    );
  });

  it('never gives two different rules the same text', async () => {
    const part = fc.string({ unit: fc.constantFrom(...'a,=:"\\'), maxLength: 3 });
    const rules = fc.record({
      form: part,
      limits: fc.array(fc.tuple(part, part), { maxLength: 2 }),
    });
    const seen = new Map<string, string>();
    for (const one of await fc.sample(rules, { numRuns: 20_000, seed: 1 })) {
      const [text, structure] = [ruleText(one), JSON.stringify(one)];
      expect(seen.get(text) ?? structure).toBe(structure);
      seen.set(text, structure);
    }
  });
});
