const SETUP = { file: 'src/ca/key/setup.ts', test: 'test/ca/setup.test.ts' };
const ADOPTION = { ...SETUP, file: 'src/ca/key/adoption.ts' };
const INVENTORY = {
  file: 'src/cli/commands/certificates/inventory.ts',
  test: 'test/cli/cert-inventory.test.ts',
};
const API_TEST = 'test/api/authorities.test.ts';

export default [
  {
    ...SETUP,
    rule: 'an ACME CA has no manual rule by default',
    snippet: "acme === undefined ? '90d' : undefined",
    replacement: "'90d'",
    title: 'no manual rule',
  },
  {
    ...SETUP,
    rule: 'a new CA allows wildcards only on request',
    snippet: "options.wildcards ? 'yes' : 'no'",
    replacement: "'yes'",
    title: 'no wildcards',
  },
  {
    ...SETUP,
    rule: 'an empty list of names does not allow every name',
    snippet: 'values.length === 0',
    replacement: 'false',
    title: 'names is empty',
  },
  {
    ...SETUP,
    rule: 'an adoption needs a lifetime in every rule',
    snippet: 'lifetimeOf(rule) !== Infinity',
    replacement: 'true',
    title: 'needs a maximum lifetime',
  },
  {
    ...ADOPTION,
    rule: 'an adoption refuses an ambiguous CA certificate',
    snippet: '.size > 1',
    replacement: '.size > 9',
    title: 'between two names',
  },
  {
    ...ADOPTION,
    rule: 'an adoption does not drop a list that it cannot read',
    snippet: 'if (list !== undefined) return list;',
    replacement: 'return list;',
    title: 'cannot continue',
  },
  {
    ...INVENTORY,
    rule: 'a row that only one host reports is disputed',
    snippet: '...cautious, isDisputed: true',
    replacement: '...cautious',
    title: 'hiding, inventing or altering',
  },
  {
    ...INVENTORY,
    rule: 'a complete inventory needs two hosts',
    file: 'src/cli/terminal/quorum-read.ts',
    snippet: 'Math.min(2, hosts.length)',
    replacement: '1',
    title: 'a result is complete',
  },
  {
    rule: "cert init does not take over another host's key",
    file: 'src/api/operations/authority-setup.ts',
    snippet: 'creator: roster.self,',
    replacement: '',
    test: API_TEST,
    title: 'for a repeat',
  },
  {
    rule: 'cert init checks the key that the host created',
    file: 'src/cli/commands/certificates/init.ts',
    snippet: 'if (field !== undefined)',
    replacement: 'if (false)',
    test: API_TEST,
    title: 'weaker key',
  },
  {
    rule: 'a user sees only the CAs that they may use',
    file: 'src/api/operations/authorities.ts',
    snippet: 'maySeeKey(grant, state.key.keyId)',
    replacement: 'true',
    test: API_TEST,
    title: 'only the CA that it may use',
  },
  {
    rule: 'cert ls marks a row without a signature',
    file: 'src/api/operations/authorities.ts',
    snippet: "entry.isSigned ? 'valid' : 'possibly-issued'",
    replacement: "'valid'",
    test: API_TEST,
    title: 'possibly issued',
  },
];
