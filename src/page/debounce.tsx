/**
 * A Preact hook that debounces typed text, so that not every keystroke causes a request.
 * @module
 */
import { useEffect, useState } from 'preact/hooks';

const DEBOUNCE_MS = 200;

/** Returns the last text that stayed unchanged for a moment. */
export function useDebounced(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}
