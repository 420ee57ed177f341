/**
 * A Preact hook for a truncated list with a "Show more" button.
 * @module
 */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';

interface TruncatedList<T> {
  readonly shown: readonly T[];
  readonly isComplete: boolean;
  /** The button that expands or collapses the list, or null if the list is short enough. */
  readonly button: JSX.Element | null;
}

/** Returns the first `count` items, or all of them once the user has expanded the list. */
export function useTruncatedList<T>(all: readonly T[], count: number): TruncatedList<T> {
  const [isExpanded, setExpanded] = useState(false);
  const rest = all.length - count;
  const isComplete = isExpanded || rest <= 0;
  const button =
    rest <= 0 ? null : (
      <button type="button" class="small" onClick={() => setExpanded(!isExpanded)}>
        {isExpanded ? 'Show fewer' : `Show ${rest} more`}
      </button>
    );
  return { shown: isComplete ? all : all.slice(0, count), isComplete, button };
}
