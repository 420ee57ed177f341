/**
 * Shows how long ago the page received some data.
 * @module
 */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { durationText } from '../base/duration-text.ts';

/** Formats the age of data that was received at `at`, and updates it every second. */
export function Age({ at }: { readonly at: number }): JSX.Element {
  useTicks();
  const ms = Date.now() - at;
  const text = ms < 1_500 ? 'just now' : `${durationText(Math.round(ms / 1_000) * 1_000)} ago`;
  return <time dateTime={new Date(at).toISOString()}>{text}</time>;
}

/** Renders the calling component again every second. */
export function useTicks(): void {
  const [, render] = useState({});
  useEffect(() => {
    const timer = setInterval(() => render({}), 1_000);
    return () => clearInterval(timer);
  }, []);
}
