/**
 * Creates a root-owned file that one other user can read through an ACL, like a systemd credential.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, writeFileSync } from 'node:fs';

/**
 * A Python script that sets the ACL (owner, one user, group, mask, others), which Node cannot do.
 */
const SET_ACL = `
import os, struct, sys
NOBODY = 0xffffffff
rows = [(1, 4, NOBODY), (2, 4, int(sys.argv[2])), (4, 0, NOBODY), (16, 4, NOBODY), (32, 0, NOBODY)]
acl = struct.pack('<I', 2) + b''.join(struct.pack('<HHI', *row) for row in rows)
os.setxattr(sys.argv[1], 'system.posix_acl_access', acl)
`;

/** Writes the file and grants `uid` read access. Needs root and a file system with ACLs. */
export function writeFileWithAcl(path: string, text: string, uid: number): void {
  writeFileSync(path, text);
  chmodSync(path, 0o400);
  execFileSync('python3', ['-c', SET_ACL, path, `${uid}`], { stdio: 'pipe' });
}
