/** Generates docs/reference/errors.md from the catalogue of error codes. */
import { ERRORS } from '../../src/base/errors.ts';

export const PAGE = 'docs/reference/errors.md';

const HEAD = `# Error codes

<!-- Generated from src/base/errors.ts by \`npm run generate messages\`. -->

Every error has one of these codes. The command line prints it at the end of the \`why:\` line; JSON
output, the HTTP API and the daemon log have it in the \`code\` field. Codes are stable, but messages
can change between releases. If an error's own \`try:\` line differs from this page, follow that line.
[Guarantees](guarantees.md) says after which errors a request may still take effect, and how to retry it.
`;

const EXIT_CODES: Readonly<Record<number, string>> = {
  1: 'other failures',
  2: 'invalid usage or input',
  3: 'daemon not available',
  4: 'not found',
  5: 'too few hosts',
  6: 'timeout',
  7: 'permission denied',
  8: 'conflict',
  130: 'interrupted',
};

const sentence = (text: string): string =>
  text === '' ? '' : `${text.replace(/^(?!bzzz)./, (first) => first.toUpperCase())}.`;

function section(exit: number): string {
  const title = EXIT_CODES[exit];
  if (title === undefined) throw new Error(`exit code ${exit} has no title`);
  const rows = Object.entries(ERRORS)
    .filter(([, kind]) => kind.exit === exit)
    .map(([code, { http, means, hint }]) => {
      const text = `${sentence(means)} ${sentence(hint)}`.trim();
      return `| \`${code}\` | ${http} | ${text} |\n`;
    });
  const head = '| Code | HTTP | Meaning and what to do |\n| --- | --- | --- |\n';
  return `## Exit code ${exit}: ${title}\n\n${head}${rows.sort().join('')}`;
}

/** Returns the expected content of the page. */
export function messagesPage(): string {
  const exits = new Set(Object.values(ERRORS).map(({ exit }) => exit));
  return [HEAD, ...[...exits].sort((a, b) => a - b).map(section)].join('\n');
}
