/** The limits on a CA that a faulty member has created. */
export default [
  {
    rule: 'Hosts ignore a CA with an invalid configuration',
    file: 'src/ca/managed-key.ts',
    snippet: '!isValid(key)',
    replacement: 'false',
    test: 'test/ca/hostile-ca.test.ts',
    title: 'invalid configuration',
  },
  {
    rule: 'A CA that cannot be opened does not prevent a start',
    file: 'src/ca/service/authorities.ts',
    snippet: 'all.#failed(key, error)',
    replacement: 'Promise.reject(error)',
    test: 'test/ca/hostile-ca.test.ts',
    title: 'starts again',
  },
  {
    rule: "The cost of a chain's name constraints is bounded",
    file: 'src/ca/x509/profile.ts',
    snippet: 'complexityProblem([own, ...above])',
    replacement: 'undefined',
    test: 'test/ca/hostile-ca.test.ts',
    title: 'expensive chain',
  },
  {
    rule: 'Long attributes are not normalized',
    file: 'src/ca/x509/names.ts',
    snippet: 'value.length > 256',
    replacement: 'false',
    test: 'test/ca/hostile-ca.test.ts',
    title: 'normalizes only',
  },
];
