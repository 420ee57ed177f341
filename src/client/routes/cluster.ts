/** Generated from /openapi.json by `npm run generate client-types`. @module */
import type { Flag, Job, Replacement, Role } from './shared.ts';

export interface ClusterRoutes {
  'GET /v1/peers': {
    query: { can?: string };
    result: {
      peerId: string;
      name?: string;
      addrs: string[];
      role: Role;
      voter: boolean;
      learner?: { done: number; total: number };
      ready: boolean;
      disk?: 'stalled' | 'failed';
      connected: boolean;
      rttMs: number | null;
      slow?: boolean;
      version: string | null;
      epoch: number | null;
      term: number | null;
      lag: number | null;
      capabilities: string[];
      sources: ('mdns' | 'dht' | 'bootstrap' | 'announce' | 'token')[];
      violations: {
        messages: number;
        streams: number;
        records: number;
        shares: number;
        requests: number;
        votes: number;
      };
    }[];
  };
  'POST /v1/setup/init': {
    body: {
      cluster?: string;
      nodeName?: string;
      admins?: { name: string; sshKeys: string[] }[];
      recovery?: { host: string; recipient: string; passKey: string }[];
    };
    result: {
      peerId: string;
      cluster: string;
      clusterId: string;
      dataDir: string;
      created: boolean;
    };
  };
  'POST /v1/setup/join': {
    body: {
      invitation: string;
      admins?: { name: string; sshKeys: string[] }[];
      recovery?: { host: string; recipient: string; passKey: string }[];
    };
    result: {
      peerId: string;
      cluster: string;
      clusterId: string;
      role: Role;
      expiresAt: string;
      dataDir: string;
      running: 'member' | 'guest' | null;
    };
  };
  'GET /v1/roster': {
    result: {
      cluster: string;
      clusterId: string;
      epoch: number;
      term: number;
      head: string;
      members: {
        peerId: string;
        name?: string;
        formerName?: string;
        role: Role;
        voter: boolean;
        since: number;
      }[];
      hardened: boolean;
      pending: {
        change: 'admit' | 'remove' | 'promote' | 'demote' | 'harden';
        host?: { peerId: string; name?: string; formerName?: string };
        approvedBy: string[];
        waitingFor: string[];
        text: string;
        remedy: string;
        command: string;
      }[];
      approvedPeers?: string[];
      approvedInvitations?: {
        id: string;
        from: string;
        role: Role;
        hostsLeft: number;
        expiresAt: string;
      }[];
      removed: { peerId: string; name?: string; formerName?: string }[];
    };
  };
  'POST /v1/roster/promote': { body: { peer: string }; result: { epoch: number } };
  'POST /v1/roster/demote': { body: { peer: string }; result: { epoch: number } };
  'POST /v1/roster/remove': {
    body: { peer: string; force?: boolean };
    result: {
      epoch: number;
      keysStillHeld: string[];
      loss?: {
        count: number;
        files: { address: string; version: number }[];
        complete: boolean;
        writes: 'none' | 'below-quorum' | 'any';
      };
    };
  };
  'GET /v1/roster/loss': {
    query: { hosts: string; force?: Flag };
    result: {
      loss?: {
        count: number;
        files: { address: string; version: number }[];
        complete: boolean;
        writes: 'none' | 'below-quorum' | 'any';
      };
    };
  };
  'POST /v1/roster/recover': {
    body: { voters: string[]; confirm: string };
    result: { state: 'done' | 'waiting'; epoch: number; voters: string[]; waitingFor: string[] };
  };
  'GET /v1/roster/history': {
    query: { after?: number };
    result: {
      epoch: number;
      hash: string;
      term: number;
      time: string;
      change: 'admit' | 'remove' | 'leave' | 'promote' | 'demote' | 'harden' | 'recover';
      hosts: { peerId: string; name?: string; formerName?: string }[];
    }[];
  };
  'POST /v1/roster/rollback': {
    body: {
      voters: string[];
      confirm: string;
      fromEpoch: number;
      without?: string[];
      readmit?: string[];
      dryRun?: boolean;
    };
    result: {
      state: 'planned' | 'done' | 'waiting';
      epoch: number;
      voters: string[];
      waitingFor: string[];
      fromEpoch: number;
      without: string[];
      readmit: string[];
      undone: {
        epoch: number;
        hash: string;
        term: number;
        time: string;
        change: 'admit' | 'remove' | 'leave' | 'promote' | 'demote' | 'harden' | 'recover';
        hosts: { peerId: string; name?: string; formerName?: string }[];
      }[];
      undoneCount: number;
      members: { peerId: string; name?: string; formerName?: string }[];
      excluded: { peerId: string; name?: string; formerName?: string }[];
    };
  };
  'DELETE /v1/roster/rollback': { result: { epoch: number } };
  'POST /v1/roster/approve': {
    body: {
      change: 'admit' | 'remove' | 'promote' | 'demote';
      peer: string;
      force?: boolean;
      role?: Role;
    };
    result: {
      state: 'done' | 'waiting';
      epoch?: number;
      pending?: {
        change: 'admit' | 'remove' | 'promote' | 'demote' | 'harden';
        host?: { peerId: string; name?: string; formerName?: string };
        approvedBy: string[];
        waitingFor: string[];
        text: string;
        remedy: string;
        command: string;
      };
      applicant?: { name?: string; role: Role };
      loss?: {
        count: number;
        files: { address: string; version: number }[];
        complete: boolean;
        writes: 'none' | 'below-quorum' | 'any';
      };
    };
  };
  'POST /v1/roster/deny': {
    body: { peer?: string };
    result: { withdrawn: ('admit' | 'remove' | 'promote' | 'demote' | 'harden')[] };
  };
  'POST /v1/invitations/{id}/approve': {
    path: { id: string };
    body: { role?: Role; hosts?: number; from: string; ttlMs?: number };
    result: { id: string; from: string; role: Role; hostsLeft: number; expiresAt: string };
  };
  'POST /v1/roster/harden': {
    body: { head?: string; confirm: string; dryRun?: boolean };
    result: {
      state: 'done' | 'waiting';
      epoch?: number;
      pending?: {
        change: 'admit' | 'remove' | 'promote' | 'demote' | 'harden';
        host?: { peerId: string; name?: string; formerName?: string };
        approvedBy: string[];
        waitingFor: string[];
        text: string;
        remedy: string;
        command: string;
      };
      applicant?: { name?: string; role: Role };
      loss?: {
        count: number;
        files: { address: string; version: number }[];
        complete: boolean;
        writes: 'none' | 'below-quorum' | 'any';
      };
      unverified?: { name: string; keyId: string; holders: string[] }[];
    };
  };
  'POST /v1/leave': {
    query: { force?: Flag };
    result: {
      epoch: number;
      loss?: {
        count: number;
        files: { address: string; version: number }[];
        complete: boolean;
        writes: 'none' | 'below-quorum' | 'any';
      };
    };
  };
  'POST /v1/invitations': {
    body: { role?: Role; noVoter?: boolean; ttlMs?: number; hosts?: number };
    result: {
      invitation: string;
      expiresAt: string;
      id: string;
      hasRecoveryList?: true;
      hasAdmins?: true;
    };
  };
  'GET /v1/invitations': {
    result: {
      id: string;
      role: Role;
      noVoter: boolean;
      expiresAt: string;
      state: 'open' | 'used' | 'expired' | 'revoked';
      usedBy?: string;
    }[];
  };
  'DELETE /v1/invitations/{id}': {
    path: { id: string };
    result: { revoked: string; isApprovalOnly?: true; usedBy?: string[] };
  };
  'GET /v1/replacements': { result: Replacement[] };
  'POST /v1/replacements': {
    body: {
      changes: string[];
      additions?: {
        peerId: string;
        name?: string;
        admit: boolean;
        recoveryKey?: { recipient: string; passKey: string };
      }[];
      reason?: string;
      old: string;
      new: string;
      force?: boolean;
    };
    result: {
      id: string;
      hosts: { old: string; new: string }[];
      requested: boolean;
      pending: boolean;
      decisions: {
        peerId: string;
        state: 'approved' | 'denied';
        by: string;
        reason: string;
        expiresAt: string;
      }[];
      keys: {
        keyId: string;
        name: string;
        state: 'approval' | 'offline' | 'moving' | 'done' | 'denied' | 'blocked' | 'retired';
        reason?: string;
        waitingFor: string[];
        answer: 'waiting' | 'approved' | 'none';
        changes: string[];
        threshold: number;
        holders: string[];
        requesters: string[];
        unconfirmedBy?: string[];
        losesHolder: boolean;
      }[];
      preparations?: {
        peerId: string;
        command: 'recovery set' | 'recovery unlock';
        unlisted?: string[];
        byApproval?: boolean;
      }[];
      additions?: {
        peerId: string;
        name?: string;
        admit: boolean;
        recoveryKey?: { recipient: string; passKey: string };
      }[];
      loss?: {
        count: number;
        files: { address: string; version: number }[];
        complete: boolean;
        writes: 'none' | 'below-quorum' | 'any';
      };
    };
  };
  'GET /v1/replacements/plan': { query: { old: string; new: string }; result: Replacement };
  'POST /v1/replacements/{id}/approve': {
    path: { id: string };
    body: {
      changes: string[];
      additions?: {
        peerId: string;
        name?: string;
        admit: boolean;
        recoveryKey?: { recipient: string; passKey: string };
      }[];
      reason?: string;
      force?: boolean;
    };
    result: {
      id: string;
      hosts: { old: string; new: string }[];
      requested: boolean;
      pending: boolean;
      decisions: {
        peerId: string;
        state: 'approved' | 'denied';
        by: string;
        reason: string;
        expiresAt: string;
      }[];
      keys: {
        keyId: string;
        name: string;
        state: 'approval' | 'offline' | 'moving' | 'done' | 'denied' | 'blocked' | 'retired';
        reason?: string;
        waitingFor: string[];
        answer: 'waiting' | 'approved' | 'none';
        changes: string[];
        threshold: number;
        holders: string[];
        requesters: string[];
        unconfirmedBy?: string[];
        losesHolder: boolean;
      }[];
      preparations?: {
        peerId: string;
        command: 'recovery set' | 'recovery unlock';
        unlisted?: string[];
        byApproval?: boolean;
      }[];
      additions?: {
        peerId: string;
        name?: string;
        admit: boolean;
        recoveryKey?: { recipient: string; passKey: string };
      }[];
      loss?: {
        count: number;
        files: { address: string; version: number }[];
        complete: boolean;
        writes: 'none' | 'below-quorum' | 'any';
      };
    };
  };
  'POST /v1/replacements/{id}/deny': {
    path: { id: string };
    body: { reason?: string };
    result: Replacement;
  };
  'GET /v1/leader': {
    result: {
      peerId: string;
      term: number;
      since: string;
      votes: string[];
      epoch: number;
      self: boolean;
    };
  };
  'GET /v1/leader/history': {
    result: {
      term: number;
      leader: string;
      since: string;
      until: string | null;
      trigger: string;
    }[];
  };
  'GET /v1/leader/lease': {
    result: {
      durationMs: number;
      voter: boolean;
      lease: { term: number; ageMs: number; remainingMs: number } | null;
    };
  };
  'POST /v1/leader/lease': {
    body: { id: string; name: string; state: 'waiting' | 'running' | 'failed' };
    result: {
      durationMs: number;
      voter: boolean;
      lease: { term: number; ageMs: number; remainingMs: number } | null;
      warning: string | null;
    };
  };
  'POST /v1/leader/transfer': { body: { to?: string }; result: { peerId: string; term: number } };
  'POST /v1/leader/step-down': { result: { term: number } };
  'GET /v1/jobs': { result: Job[] };
  'POST /v1/jobs': {
    body: { kind: 'repair' | 'refresh' | 'index'; subject: string; id?: string };
    result: Job;
  };
}
