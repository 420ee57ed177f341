/**
 * `bzzz help json`: the commands whose JSON output differs from the response of their API route.
 * @module
 */
import type { HelpTable } from './help-groups.ts';

export const JSON_OUTPUT: HelpTable = {
  sections: [
    [
      'Hosts and membership',
      [
        ['bundle', '{file, parts:[{name, bytes}], missing:[{name, why}]}'],
        [
          'channel subscribe',
          '{kind:"message", channel, sender, peerId, time, message} or {kind:"lagged", missed?, upstream?}',
        ],
        [
          'audit',
          'With a login, {rows, hosts, missing}, and each row has `host`. `audit verify` adds `hosts` and `missing`, and `audit score` adds `host`.',
        ],
        [
          'audit --cluster',
          "{operations, more, omitted, hosts, missing}. In an operation, `time` is the median of the hosts' times, and `via` has the serving hosts. `callers` has each client that a host names, and `disputed` is true if they differ. `user` is null for a token or a dispute. `hosts` has each attesting host with its `outcome`, and `entries` their audit entries. `key`, `what` and `approvedBy` have all values that any host reports, and `disputedApprovers` those whom some holder did not count. `results` counts the completed sessions or decrypted inputs. `outcome` is the first of `ok`, `refused`, `failed` and `unknown` that any host reports, and `cached` is true if the signature already existed.",
        ],
        ['audit archive', '{file, rows, first, last}'],
        ['doctor', 'With a login, it adds `hosts`.'],
      ],
    ],
    [
      'Keys and sessions',
      [
        ['encrypt', '{key, keyId, suite, bytes, file}'],
        ['decrypt', '{key, keyId, suite, label|null, bytes, file}'],
        ['key import', '{state, waitingFor:[], key, warnings?}'],
        [
          'key passphrase',
          '{passphraseFile|null, shares, damaged, identityEncrypted, warnings}; for the system service: {passphrase|null, protection: tpm|disk, dropIn, warnings}',
        ],
        [
          'cert show',
          '{name, keyId, fingerprint, rules, revoked?, listExpires?, file?, text?}; X.509: {subject, expires, nameConstraints?, directoryUrl?, crlUrl?}; SSH: {listPath}',
        ],
        ['cert init', 'as cert show, with {holders, threshold, warnings}'],
        ['cert adopt', 'as cert show, with {certificates, warnings}'],
        ['cert ls', 'with --ca or a filter: {certificates:[entry with ca], isComplete, warnings}'],
        ['cert ca', '{subject, serial, expires, warnings?, file?, text?}'],
        ['cert request', '{subject, file?, text?}'],
        ['cert issue', '{subject, names, serial, expires, warnings, file?, text?}'],
        ['cert renew', '{renewed, subject, names, serial, expires, due, warnings, file}'],
        ['cert ssh', '{identity, principals, critical, extensions, serial, expires, text, file?}'],
        [
          'cert revoke',
          '{ca, added:[serial], revoked:[serial], entries, number, expires, lacking:[peerId], copy, warnings, file?}',
        ],
        [
          'agent',
          '{socket, keys:[{name, publicKey, fingerprint, forms}]}; with --transit: {address, tokenFile, certificateFile}; with --api: {address, tokenFile}; with both: {transit, api}',
        ],
        [
          'sign',
          'Its `publicKey` is the key at `path`. For the key itself, `path` is `m` with ECDSA and absent otherwise.',
        ],
        ['key retire', 'It lists what depends on the key in `usage`.'],
        ['session ls', 'It lists every session of a request separately.'],
      ],
    ],
    [
      'Files',
      [
        [
          'ls',
          '{found:[{address, path?, version, pin|null, time, writer}], partial, unasked:[peerId], cursor}. --values adds `size`, `type`, and up to 32 KiB the stored `bytes`.',
        ],
        [
          'diff',
          '{address, from:version|null, to:version, result:"same"|"text"|"binary"|"too-large", diff|null}',
        ],
        [
          'watch',
          '{address, version, pin|null, kind:"put"|"conflict"|"rm", expired?, lagged?, cursor}. --values adds the same fields as for ls.',
        ],
        ['compact', 'For a directory, it lists the results in `compacted`.'],
        ['discover, links', 'They print one document per 1,000 results.'],
        [
          'rm',
          'For a content hash, it lists the hosts that deleted their replica (`gone`), that keep it because another host also stored the content (`kept`), that are offline (`away`), and on which you must run the command too (`held`). With `-r`, it lists the `deleted` files, and the `details` of an error add `failed` and `remaining`. With `--purge`, it lists the results for a directory in `files`, and exits with 0 even if hosts are `pending`, or content is `kept` for other files.',
        ],
      ],
    ],
    [
      'Backups',
      [
        [
          'snapshot save',
          '{INFO, complete, bytes, keys, files:{addresses, versions, contents, bytes, missing, missingExamples, isStale, failure?}}',
        ],
        [
          'snapshot verify',
          "{INFO, valid, files, hosts:[{name, peerId, hostSeal, recipients}], opened:[{file, peerId, shares, hostSeal, faults}], keys:[{name, keyId, suite, status, epoch, needed, seals:[{peerId, recipient}]}]}. `accessList` is null or has the last list's `hash`, `serial` and number of `users`.",
        ],
        [
          'snapshot rehearse',
          "{INFO, passed, hosts, keys:[{name, keyId, suite, status, test, reason}], files:{addresses, versions, contents, bytes, missing, missingExamples, undecryptable}}. `bzzz help snapshot rehearse` describes a key's `status`. Its `test` is `signature`, `decryption`, `possession` or null.",
        ],
        [
          'snapshot restore',
          '{host, peerId, cluster, clusterId, createdAt, keys, fileVersions, hosts, dataDir, replaced, recoveryList:[{peerId, recipient, passKey}], recoveries:[{keyId, name, suite, planHash, config}], notRestored, warnings}',
        ],
        [
          'backup verify',
          "{valid, cluster, clusterId, files:[{file, peerId, host, createdAt, shares}], warnings, errors, keys:[{name, keyId, suite, publicKey, status, newestEpoch, epoch, found, needed, missing}]}. `bzzz help backup verify` describes a key's `status`.",
        ],
        ['restore', '{peerId, cluster, createdAt, shares, file, dataDir, replaced|null}'],
        [
          'offline sign',
          '{key, keyId, suite, epoch, from:[file], publicKey, messageHash, hash?, path?, digest?, format, signature?, text?, file|null}',
        ],
        ['offline decrypt', 'as decrypt, with {epoch, from:[file]}'],
        [
          'resume',
          'It adds `resumed` to the response of `GET /v1/resume`, and counts the access lists (`applied`) and revocation lists (`merged`) from files.',
        ],
      ],
    ],
  ],
  notes: [
    'Other commands print the response of their API route. ? marks an optional field, and [x] a list.',
    'INFO stands for file, cluster, clusterId, savedBy, createdAt, digest, problems and warnings. For',
    'files, `pin` is the content hash. Their results include `path` if the address has a plain path,',
    'and `readers` for an encrypted file. See docs/reference/cli.md.',
  ],
};
