/** Generated from /openapi.json by `npm run generate client-types`. @module */
import type { Ack, Flag, Version, WriteBody, WriteQuery, WriteResult } from './shared.ts';

export interface RecordsRoutes {
  'GET /v1/records/resolve': {
    query: { address: string; stale?: Flag; consistent?: Flag };
    result: {
      address: string;
      version: number | null;
      pin: string;
      type: string;
      size: number;
      writer: string | null;
      by?: string;
      time: string | null;
      source: 'cache' | 'local' | 'dht' | 'sync';
      stale: boolean;
      conflicts?: number;
      keep?: number | 'all';
      ttlMs?: number;
      holders: string[];
      siblings?: Version[];
      kind?:
        | 'result'
        | 'certificate'
        | 'proposal'
        | 'events'
        | 'membership'
        | 'leader'
        | 'registry';
      fields?: Record<string, unknown>;
    };
  };
  'GET /v1/records/get': {
    query: { address: string; stale?: Flag; consistent?: Flag; fast?: Flag };
    result: {
      address: string;
      version: number | null;
      pin: string;
      type: string;
      size: number;
      writer: string | null;
      by?: string;
      time: string | null;
      source: 'cache' | 'local' | 'dht' | 'sync';
      stale: boolean;
      conflicts?: number;
      keep?: number | 'all';
      ttlMs?: number;
      holders: string[];
      siblings?: Version[];
      bytes: string;
    };
  };
  'POST /v1/records/put': { query: WriteQuery; body: WriteBody; result: WriteResult };
  'POST /v1/records/post': { query: WriteQuery; body: WriteBody; result: WriteResult };
  'POST /v1/records/unseal': {
    body: { address: string; preamble: string };
    result: { key: string };
  };
  'GET /v1/records/history': {
    query: { address: string; stale?: Flag; consistent?: Flag; limit?: string; before?: string };
    result: {
      version: number;
      pin: string | null;
      time: string;
      author: string;
      by?: string;
      size: number;
      type: string;
      deleted: boolean;
      keep?: number | 'all';
      ttlMs?: number;
      dropped?: true;
      purged?: true;
      id: string;
      parents: string[];
      siblings: {
        version: number;
        pin: string | null;
        time: string;
        author: string;
        by?: string;
        size: number;
        type: string;
        deleted: boolean;
        keep?: number | 'all';
        ttlMs?: number;
        dropped?: true;
        purged?: true;
        id: string;
        parents: string[];
      }[];
    }[];
  };
  'GET /v1/records/discover': {
    query: {
      address: string;
      values?: Flag;
      after?: string;
      removed?: Flag;
      stale?: Flag;
      consistent?: Flag;
    };
    result: {
      found: {
        address: string;
        version: number | null;
        pin: string | null;
        time: string;
        writer: string;
        by?: string;
        conflicts?: number;
        path?: string;
        size?: number;
        type?: string;
        bytes?: string;
      }[];
      cursor?: string;
      partial: boolean;
      unasked: string[];
      next: string | null;
      warnings?: string[];
    };
  };
  'DELETE /v1/records': {
    query: {
      address: string;
      ack?: Ack;
      ifVersion?: string;
      replaces?: string;
      request?: string;
      seen?: string;
      optimistic?: Flag;
    };
    result: {
      address: string;
      version: number | null;
      ack: Ack;
      holders: string[];
      pending: number;
      refusals?: {
        peerId: string;
        kind: 'records' | 'small' | 'large';
        reason: 'quota' | 'capacity' | 'count' | 'limit' | 'disk';
      }[];
    };
  };
  'POST /v1/records/purge': {
    body: { address: string; ack?: Ack; ifVersion?: number };
    result: {
      address: string;
      version: number;
      versions: number;
      contents: number;
      kept: { pin: string; addresses: string[] }[];
      truncated?: true;
      erased: string[];
      pending: string[];
      old?: string[];
    };
  };
  'POST /v1/records/compact': {
    body: { address: string; keep: number | 'all' };
    result: { address: string; version: number; keep: number | 'all'; first: number };
  };
  'GET /v1/records/contents': {
    result: {
      pin: string;
      size: number;
      storedAt: string | null;
      holders: string[];
      storedBy: string[];
    }[];
  };
  'GET /v1/records/under-replicated': {
    result: {
      contents: {
        pin: string;
        size: number;
        holders: string[];
        replicas: number;
        belowQuorum: boolean;
        refusals: {
          peerId: string;
          kind: 'records' | 'small' | 'large';
          reason: 'quota' | 'capacity' | 'count' | 'limit' | 'disk';
        }[];
        files: { address: string; version: number }[];
      }[];
      unchecked: number;
    };
  };
  'GET /v1/records/unreadable': {
    query: { without?: string };
    result: { count: number; files: { address: string; readers: string[] }[]; complete: boolean };
  };
  'POST /v1/records/rm': {
    body: { content: string };
    result: { pin: string; gone: string[]; kept: string[]; away: string[]; held: string[] };
  };
  'GET /v1/records/navigate': {
    query: {
      address: string;
      base?: string;
      direction?: 'back' | 'forward';
      steps?: string;
      stale?: Flag;
      consistent?: Flag;
    };
    result: {
      address: string;
      version: number;
      pin: string | null;
      atStart: boolean;
      atEnd: boolean;
      path: Version[];
    };
  };
  'POST /v1/records/announce': {
    body: { address: string };
    result: {
      address: string;
      pin: string;
      ack: Ack;
      holders: string[];
      pending: number;
      refusals?: {
        peerId: string;
        kind: 'records' | 'small' | 'large';
        reason: 'quota' | 'capacity' | 'count' | 'limit' | 'disk';
      }[];
    };
  };
  'GET /v1/records/announcers': {
    query: { address: string };
    result: { address: string; pin: string; holders: string[] };
  };
  'GET /v1/records/query': {
    query: {
      address: string;
      back?: Flag;
      type?: 'derived-from' | 'influenced-by' | 'depends-on' | 'supersedes';
      depth?: string;
      after?: string;
      stale?: Flag;
      consistent?: Flag;
    };
    result: {
      found: {
        address: string;
        depth: number;
        type: 'derived-from' | 'influenced-by' | 'depends-on' | 'supersedes';
        from: string;
        to: string;
        id: string | null;
        kind: string | null;
        status: string | null;
      }[];
      partial: boolean;
      next: string | null;
    };
  };
  'POST /v1/locks/acquire': {
    body: { address: string; owner: string; ttlMs: number; waitMs?: number };
    result: { address: string; token: number; ttlMs: number; waitedMs: number };
  };
  'POST /v1/locks/renew': {
    body: { address: string; owner: string; token: number };
    result: { address: string; token: number; ttlMs: number; waitedMs: number };
  };
  'POST /v1/locks/release': {
    body: { address: string; owner: string; token: number };
    result: { address: string; released: boolean };
  };
}
