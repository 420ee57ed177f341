/** Finds the topics of direct and gossip messages in the source. */
import { globSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../..');

/** Topics are constants with such names, alone or in a table. The result is sorted. */
export function topicsInSource(): readonly string[] {
  const found = new Set<string>();
  for (const file of globSync('src/**/*.ts', { cwd: root })) {
    const text = readFileSync(join(root, file), 'utf8');
    for (const [, topic = ''] of text.matchAll(
      /const (?:\w+_)?(?:TOPIC|SYNC|HEARD) = '([^']+)'/g,
    )) {
      found.add(topic);
    }
    for (const [, table = ''] of text.matchAll(/const (?:\w+_)?TOPICS = \{([^}]*)\}/g)) {
      for (const [, topic = ''] of table.matchAll(/: '([^']+)'/g)) found.add(topic);
    }
  }
  return [...found].sort();
}
