/**
 * Formats JSON log lines for a terminal: `12:00:01 info  roster: admitted peerId=12D3... epoch=3`.
 * @module
 */

const COLOURS: Readonly<Record<string, number>> = { error: 31, warn: 33, info: 32, debug: 90 };

/** Escapes control characters, so that text from a peer cannot inject terminal escape sequences. */
const escapeControls = (text: string): string =>
  text.replaceAll(/[\p{Cc}\p{Cf}]/gu, (c) => JSON.stringify(c).slice(1, -1).padEnd(1, '?'));

/** Formats one JSON log line. Any other line is returned unchanged. */
export function formatPretty(line: string, colour: boolean): string {
  let fields: Record<string, unknown>;
  try {
    fields = JSON.parse(line);
  } catch {
    return line;
  }
  const { level, time, msg, component, ...rest } = fields;
  const label = String(level).padEnd(5);
  const code = COLOURS[String(level)];
  const painted = colour && code !== undefined ? `\u001b[${code}m${label}\u001b[0m` : label;
  const where = component === undefined ? '' : `${escapeControls(String(component))}: `;
  const tail = Object.entries(rest).map(([k, v]) => ` ${k}=${formatValue(v)}`);
  const text = `${where}${escapeControls(String(msg))}${tail.join('')}`;
  return `${String(time).slice(11, 23)} ${painted} ${text}\n`;
}

function formatValue(v: unknown): string {
  const text = typeof v === 'string' ? v : (errorText(v) ?? JSON.stringify(v));
  return escapeControls(text);
}

/** Formats an error as the CLI does: message, reason and code. */
function errorText(v: unknown): string | undefined {
  if (typeof v !== 'object' || v === null || !('message' in v) || !('code' in v)) return undefined;
  const why = 'why' in v ? `: ${v.why}` : '';
  return `${v.message}${why} (${v.code})`;
}
