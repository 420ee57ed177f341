/**
 * The differences between Linux and macOS that affect the client. The daemon runs only on Linux.
 * @module
 */
import { existsSync } from 'node:fs';
import { LIMITS } from '../base/limits.ts';

export const hasProc = (): boolean => existsSync('/proc/self/stat');

/** On macOS and the BSDs, `sun_path` has 104 bytes, including the final NUL. */
export const maxSocketPathBytes = (platform = process.platform): number =>
  platform === 'linux' ? LIMITS.socketPathBytes : 103;

/** The program that opens a URL or file in the user's browser. */
export const browserOpener = (platform = process.platform): string =>
  platform === 'darwin' ? 'open' : 'xdg-open';

/** No variable announces the desktop of macOS. */
export const hasDesktop = (env: NodeJS.ProcessEnv, platform = process.platform): boolean =>
  platform === 'darwin' || env.DISPLAY !== undefined || env.WAYLAND_DISPLAY !== undefined;
