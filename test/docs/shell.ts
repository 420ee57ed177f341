/** A minimal shell parser, sufficient for the command lines in the docs. */

/** Splits a command into words, dropping quotes, comments and redirections. */
export function wordsOf(line: string): readonly string[] {
  const words: string[] = [];
  const plain = line.replaceAll(/ \d?[<>]{1,2} ?\S+/g, '');
  for (const [word] of plain.matchAll(/#.*$|(?:'[^']*'|"[^"]*"|\\.|[^\s'"\\])+/g)) {
    if (word.startsWith('#')) break;
    words.push(word.replaceAll(/'([^']*)'|"([^"]*)"|\\(.)/g, '$1$2$3'));
  }
  return words;
}

/** Splits text into simple commands at newlines, `&&`, `||`, `|`, `;` and `&`. */
export function commandsIn(text: string): readonly string[] {
  const joined = text.replaceAll(/\\\n/g, ' ').replaceAll(/(\|\||&&|\|)\n/g, '$1 ');
  return joined.split('\n').flatMap((line) => {
    const parts = [...line.matchAll(/(?:'[^']*'|"[^"]*"|\s#.*$|>&|[^'"|&;\s]|\s(?!#))+/g)];
    return parts.map(([part]) => part.trim()).filter((part) => part !== '' && part[0] !== '#');
  });
}

/** Patterns for commands that wrap another command, including their own arguments. */
const WRAPPERS = [
  /^sudo (?:-u \S+ )?/,
  /^ssh \w+ (?=sudo bzzz [a-z])/,
  /^env (?:\w+=\S* )*/,
  /^docker compose exec (?:-\w+ )*\S+ /,
  /^kubectl exec (?:-\w+ )*\S+ -- /,
  /^(?:[A-Z]\w*=\S* )+/,
];

/** Strips wrappers: `sudo -u bzzz env A=b bzzz status` becomes `bzzz status`. */
export function innermost(command: string): string {
  const outer = WRAPPERS.find((wrapper) => wrapper.test(command));
  return outer === undefined ? command : innermost(command.replace(outer, ''));
}

/**
 * Expands a usage line into commands: with and without the optional parts, and with the first and
 * last of each set of alternatives.
 */
export function variantsOf(usage: string): readonly string[] {
  const choose = (text: string, pick: 0 | -1): string =>
    text
      .replaceAll(/\(([^()]*)\)/g, (_, inner: string) => inner.split(/ ?\| ?/).at(pick) ?? '')
      .replaceAll(/\S+\|\S+/g, (word) => word.split('|').at(pick) ?? '');
  const without = usage.replaceAll(/ ?\[[^\]]*\]/g, '');
  const whole = usage.replaceAll(/[[\]]/g, '');
  return [...new Set([choose(whole, 0), choose(whole, -1), choose(without, 0)])];
}
