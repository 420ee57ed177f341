/** Imitates macOS in a private mount namespace. */
import { spawnSync } from 'node:child_process';

/** If `REAL_PROC` names a directory, the real /proc stays visible there. */
const HIDE = `[ -z "$REAL_PROC" ] || mount --rbind /proc "$REAL_PROC"
  mount --bind /dev/null "$(command -v flock)"
  mount -t tmpfs none /proc
  exec "$@"`;

/** The arguments with which `unshare` runs a command without /proc and flock(1). */
export const WITHOUT_PROC = [process.getuid?.() === 0 ? '-m' : '-rm', 'sh', '-ec', HIDE, 'sh'];

export const canHideProc = spawnSync('unshare', [...WITHOUT_PROC, 'true']).status === 0;
