/** Made from /openapi.json by `npm run client-types`. @module */
export interface RecordsRoutes {
  'GET /v1/records/resolve': {
    query: { address: string };
    result: {
      address: string;
      version: number | null;
      pin: string;
      type: string;
      size: number;
      writer: string | null;
      time: string | null;
      source: 'cache' | 'local' | 'dht' | 'sync';
      stale: boolean;
      holders: string[];
      siblings?: {
        version: number;
        pin: string | null;
        time: string;
        author: string;
        size: number;
        type: string;
        deleted: boolean;
        dropped?: true;
      }[];
    };
  };
  'GET /v1/records/get': {
    query: { address: string; fast?: '0' | '1' | '' | 'true' | 'false' };
    result: {
      address: string;
      version: number | null;
      pin: string;
      type: string;
      size: number;
      writer: string | null;
      time: string | null;
      source: 'cache' | 'local' | 'dht' | 'sync';
      stale: boolean;
      holders: string[];
      siblings?: {
        version: number;
        pin: string | null;
        time: string;
        author: string;
        size: number;
        type: string;
        deleted: boolean;
        dropped?: true;
      }[];
      bytes: string;
    };
  };
  'POST /v1/records/put': {
    query: {
      replaces?: string;
      address?: string;
      type?: string;
      readers?: 'some' | 'all';
      ack?: 'local' | 'one' | 'quorum';
      ifVersion?: string;
      request?: string;
      seen?: string;
      optimistic?: '0' | '1' | '' | 'true' | 'false';
    };
    body: {
      address: string;
      bytes: string;
      encoding?: 'hex' | 'base64' | 'utf8';
      type?: string;
      ack?: 'local' | 'one' | 'quorum';
      ifVersion?: number;
      request?: string;
      readers?: 'some' | 'all';
    };
    result: {
      address: string;
      version: number | null;
      pin: string;
      ack: 'local' | 'one' | 'quorum';
      holders: string[];
      pending: number;
      merged?: {
        version: number;
        pin: string | null;
        time: string;
        author: string;
        size: number;
        type: string;
        deleted: boolean;
        dropped?: true;
      }[];
    };
  };
  'POST /v1/records/post': {
    query: {
      replaces?: string;
      address?: string;
      type?: string;
      readers?: 'some' | 'all';
      ack?: 'local' | 'one' | 'quorum';
      ifVersion?: string;
      request?: string;
      seen?: string;
      optimistic?: '0' | '1' | '' | 'true' | 'false';
    };
    body: {
      address: string;
      bytes: string;
      encoding?: 'hex' | 'base64' | 'utf8';
      type?: string;
      ack?: 'local' | 'one' | 'quorum';
      ifVersion?: number;
      request?: string;
      readers?: 'some' | 'all';
    };
    result: RecordsRoutes['POST /v1/records/put']['result'];
  };
  'POST /v1/records/unseal': {
    body: { address: string; preamble: string };
    result: { key: string };
  };
  'GET /v1/records/discover': {
    query: { address: string; after?: string; removed?: '0' | '1' | '' | 'true' | 'false' };
    result: {
      found: {
        address: string;
        version: number | null;
        pin: string | null;
        time: string;
        writer: string;
      }[];
      partial: boolean;
      unasked: string[];
      next: string | null;
    };
  };
  'DELETE /v1/records': {
    query: {
      address: string;
      ack?: 'local' | 'one' | 'quorum';
      ifVersion?: string;
      request?: string;
      seen?: string;
      optimistic?: '0' | '1' | '' | 'true' | 'false';
    };
    result: {
      address: string;
      version: number | null;
      ack: 'local' | 'one' | 'quorum';
      holders: string[];
      pending: number;
    };
  };
  'POST /v1/records/rm': {
    body: { content: string };
    result: {
      pin: string;
      gone: string[];
      kept: string[];
      old: string[];
      away: string[];
      held: string[];
    };
  };
  'GET /v1/records/navigate': {
    query: { address: string; base?: string; direction?: 'back' | 'forward'; steps?: string };
    result: {
      address: string;
      version: number;
      pin: string | null;
      atStart: boolean;
      atEnd: boolean;
      path: {
        version: number;
        pin: string | null;
        time: string;
        author: string;
        size: number;
        type: string;
        deleted: boolean;
        dropped?: true;
      }[];
    };
  };
  'POST /v1/records/announce': {
    body: { address: string };
    result: {
      address: string;
      pin: string;
      ack: 'local' | 'one' | 'quorum';
      holders: string[];
      pending: number;
    };
  };
  'GET /v1/records/announcers': {
    query: { address: string };
    result: { address: string; pin: string; holders: string[] };
  };
  'GET /v1/records/query': {
    query: {
      address: string;
      back?: '0' | '1' | '' | 'true' | 'false';
      type?: 'derived-from' | 'influenced-by' | 'depends-on' | 'supersedes';
      depth?: string;
      after?: string;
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
  'GET /v1/records/history': {
    query: { address: string; limit?: string; before?: string };
    result: {
      version: number;
      pin: string | null;
      time: string;
      author: string;
      size: number;
      type: string;
      deleted: boolean;
      dropped?: true;
      id?: string;
      parents?: string[];
      siblings: {
        version: number;
        pin: string | null;
        time: string;
        author: string;
        size: number;
        type: string;
        deleted: boolean;
        dropped?: true;
        id?: string;
        parents?: string[];
      }[];
    }[];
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
}
