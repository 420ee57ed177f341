/**
 * Compares JSON values, whatever the order of their fields.
 * @module
 */

/** Equal values have equal texts. */
export const canonicalJson = (value: unknown): string =>
  JSON.stringify(value, (_, one) =>
    typeof one === 'object' && one !== null && !Array.isArray(one)
      ? Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1)))
      : one,
  );

/** Returns the first field that `wanted` sets, and in which `actual` differs. Null means absent. */
export const differingField = (actual: object, wanted: object): string | undefined =>
  Object.entries(wanted).find(
    ([field, value]) =>
      value !== undefined &&
      canonicalJson(value) !== canonicalJson(Reflect.get(actual, field) ?? null),
  )?.[0];
