/** Generated from /openapi.json by `npm run generate client-types`. @module */
import type { Decision, ExportFormat, Flag, Hash, Key, KeyTerms, Suite } from './shared.ts';

export interface KeysRoutes {
  'POST /v1/keys': {
    body: {
      name: string;
      suite: string;
      threshold: number;
      parties?: number;
      composition?: Record<string, number>;
      participants?: string[];
      purpose?: string;
      requesters?: string[];
      policy?: 'auto' | 'approve';
      limits?: {
        messageBytes?: number;
        perMinute?: number;
        namedTokens?: boolean;
        policyProgram?: boolean;
      };
      guard?: { approvals: number } | null;
      allow?: string[];
      ca?:
        | { kind: 'ssh' }
        | {
            kind: 'x509';
            subject: string;
            url?: string;
            root?: string;
            keyIdentifier?: string;
            nameConstraints?: string[];
          };
      ephemeral?: boolean;
      meta?: string;
      timeoutMs?: number;
    };
    result: Key;
  };
  'GET /v1/keys': {
    query: { signable?: Flag; prefix?: string; after?: string; limit?: string };
    result: Key[];
  };
  'GET /v1/keys/{name}': { path: { name: string }; result: Key };
  'GET /v1/keys/{name}/export': {
    path: { name: string };
    query: {
      format?: ExportFormat;
      path?: string;
      network?: 'mainnet' | 'testnet' | 'signet' | 'regtest';
    };
    result: { format: ExportFormat; text: string };
  };
  'POST /v1/keys/{name}/share/lend': {
    path: { name: string };
    result: { format: 'zf-json'; text: string; receipt: string };
  };
  'POST /v1/keys/{name}/share/settle': {
    path: { name: string };
    body: { receipt: string; written: boolean };
    result: { written: boolean };
  };
  'POST /v1/keys/{name}/share-export': {
    path: { name: string };
    result: { format: 'zf-json'; text: string };
  };
  'POST /v1/keys/import': {
    body: {
      name: string;
      keyPackage: string;
      publicKeyPackage: string;
      participants: string[];
      purpose?: string;
      requesters?: string[];
      policy?: 'auto' | 'approve';
      limits?: {
        messageBytes?: number;
        perMinute?: number;
        namedTokens?: boolean;
        policyProgram?: boolean;
      };
      guard?: { approvals: number } | null;
      timeoutMs?: number;
    };
    result: { state: 'done' | 'waiting'; waitingFor: string[]; key: Key | null };
  };
  'POST /v1/keys/import-private': {
    body: {
      name: string;
      suite: string;
      threshold: number;
      parties?: number;
      composition?: Record<string, number>;
      participants?: string[];
      purpose?: string;
      requesters?: string[];
      policy?: 'auto' | 'approve';
      limits?: {
        messageBytes?: number;
        perMinute?: number;
        namedTokens?: boolean;
        policyProgram?: boolean;
      };
      guard?: { approvals: number } | null;
      allow?: string[];
      ca?:
        | { kind: 'ssh' }
        | {
            kind: 'x509';
            subject: string;
            url?: string;
            root?: string;
            keyIdentifier?: string;
            nameConstraints?: string[];
          };
      ephemeral?: boolean;
      meta?: string;
      timeoutMs?: number;
      privateKey: string;
    };
    result: Key;
  };
  'POST /v1/keys/{name}/verify': {
    path: { name: string };
    query: { signature?: string; hash?: Hash; path?: string };
    body: {
      message: string;
      encoding?: 'hex' | 'base64' | 'utf8';
      signature: string;
      hash?: Hash;
      path?: string;
    };
    result: { valid: boolean };
  };
  'POST /v1/sign': {
    query: {
      key?: string;
      fresh?: Flag;
      hash?: Hash;
      path?: string;
      meta?: string;
      timeoutMs?: string;
      evidence?: string;
    };
    body: {
      key: string;
      message: string;
      encoding?: 'hex' | 'base64' | 'utf8';
      shown?: string;
      hash?: Hash;
      path?: string;
      meta?: string;
      fresh?: boolean;
      share?: string;
      timeoutMs?: number;
      evidence?: string;
    };
    result: {
      signature: string;
      publicKey: string;
      suite: Suite;
      messageHash: string;
      hash?: Hash;
      path?: string;
      digest?: string;
      signers: string[];
      sessionId: string;
      address: string | null;
      requestId: string;
      attempts: number;
      cached: boolean;
      elapsedMs: number;
      decisions?: Decision[];
    };
  };
  'POST /v1/sign/psbt': {
    body: { key: string; meta?: string; timeoutMs?: number; psbt: string; evidence?: string };
    result: {
      txid: string;
      messageHash: string;
      signatures: { input: number; signature: string }[];
      decisions?: Decision[];
    };
  };
  'GET /v1/results': {
    query: { address: string };
    result: {
      signature: string;
      publicKey: string;
      suite: Suite;
      messageHash: string;
      hash?: Hash;
      path?: string;
      requestId: string;
      address: string;
      key: string;
      keyId: string;
      verified: boolean;
      record: string;
    };
  };
  'POST /v1/results/verify': {
    body: { message: string; encoding?: 'hex' | 'base64' | 'utf8'; address: string };
    result: {
      signature: string;
      publicKey: string;
      suite: Suite;
      messageHash: string;
      hash?: Hash;
      path?: string;
      requestId: string;
      address: string;
      key: string;
      keyId: string;
      verified: boolean;
      record: string;
    };
  };
  'POST /v1/keys/{name}/refresh': {
    path: { name: string };
    body: { timeoutMs?: number };
    result: Key;
  };
  'POST /v1/keys/{name}/reshare': {
    path: { name: string };
    body: { threshold: number; participants: string[]; timeoutMs?: number };
    result: Key;
  };
  'POST /v1/keys/{name}/rules': {
    path: { name: string };
    body: {
      requesters?: string[] | null;
      policy?: 'auto' | 'approve';
      limits?: {
        messageBytes?: number | null;
        perMinute?: number | null;
        namedTokens?: boolean | null;
        policyProgram?: boolean | null;
      };
      allow?: string[] | null;
      ca?:
        | { kind: 'ssh' }
        | {
            kind: 'x509';
            subject: string;
            url?: string;
            root?: string;
            keyIdentifier?: string;
            nameConstraints?: string[];
          };
      guard?: { approvals?: number } | null;
      timeoutMs?: number;
    };
    result: Key;
  };
  'POST /v1/keys/{name}/stop': { path: { name: string }; result: Key };
  'POST /v1/keys/{name}/start': { path: { name: string }; result: Key };
  'POST /v1/keys/{name}/repair': {
    path: { name: string };
    body: { peer: string; timeoutMs?: number };
    result: Key;
  };
  'GET /v1/keys/{name}/usage': {
    path: { name: string };
    result: {
      key: string;
      keyId: string;
      requesters: { peerId: string; count: number; lastAt: string; clients: string[] }[];
      credentialCount: number;
      credentials: { what: string; until: string | null }[];
      tokens: { peerId: string; name: string; usedAt: string | null }[];
      users?: { name: string; may: string[] }[];
      pending: { sessionId: string; requester: string }[];
      searched: { peerId: string; since: string | null }[];
      unchecked: {
        what: 'audit logs' | 'API tokens' | 'users' | 'host';
        peerId?: string;
        reason: string;
      }[];
      details: { name: string; values: string[] }[];
    };
  };
  'POST /v1/keys/{name}/retire': { path: { name: string }; body: { wipe?: boolean }; result: Key };
  'POST /v1/keys/{name}/resolve': {
    path: { name: string };
    body: { with: string; from?: string; configHash?: string };
    result: { state: 'done' | 'waiting'; waitingFor: string[]; key: Key };
  };
  'POST /v1/keys/{name}/recover/review': {
    path: { name: string };
    body: { participants: string[]; backups?: string[] };
    result: {
      state: 'needed' | 'done';
      planHash: string;
      epoch: number;
      sources: string[];
      config: KeyTerms;
      localConfig: KeyTerms;
      changesRules: boolean;
      firstNames?: Record<string, string>;
    };
  };
  'POST /v1/keys/{name}/recover': {
    path: { name: string };
    body: { participants: string[]; planHash: string; timeoutMs?: number };
    result: { state: 'done' | 'waiting'; waitingFor: string[]; key: Key };
  };
  'POST /v1/keys/{name}/trust': {
    path: { name: string };
    body: { configHash: string };
    result: Key;
  };
  'POST /v1/keys/forget': {
    body: { key?: string; creator?: string; undo?: boolean };
    result: { forgotten: string[]; kept: string[] };
  };
  'GET /v1/keys/{name}/seals': { path: { name: string }; result: { sets: string[] } };
  'POST /v1/keys/{name}/seals': {
    path: { name: string };
    body: { shares: string[] };
    result: { state: 'intact' | 'repaired' | 'supplied' };
  };
  'POST /v1/keys/{name}/encrypt': {
    path: { name: string };
    body: { plaintext: string; label?: string; associatedData?: string };
    result: { ciphertext: string; key: string; keyId: string; transitVersion?: number };
  };
}
