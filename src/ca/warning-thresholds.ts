/**
 * When the daemon and the web UI warn about a managed CA. It has no imports, to keep the page small.
 * @module
 */
export const WARN_AT = {
  daysUntilExpiry: 90,
  listAgeDays: 2,
  quotaFraction: 0.8,
  /** 80% of a full list, or 50% for an adopted CA, whose list never shrinks. */
  listEntries: (isAdopted: boolean): number => (isAdopted ? 10_000 : 16_000),
} as const;
