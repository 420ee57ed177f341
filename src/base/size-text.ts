/** Formats a number of bytes for people, such as `1.5 GiB`. */
export function sizeText(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const exponent = units.findLastIndex((_, i) => i === 0 || bytes >= 1_024 ** i);
  return `${Number((bytes / 1_024 ** exponent).toFixed(1))} ${units[exponent]}`;
}
