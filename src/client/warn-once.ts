/**
 * Suppresses repeated warnings. Pure.
 * @module
 */
import { BoundedMap } from '../base/bounded-map.ts';

const MAX_REMEMBERED = 256;

type Warn = (text: string) => void;

export function oncePerText(warn: Warn): Warn {
  const warned = new BoundedMap<string, true>(MAX_REMEMBERED);
  return (text) => {
    if (warned.get(text)) return;
    warn(text);
    warned.set(text, true);
  };
}
