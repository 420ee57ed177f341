/**
 * Runs the commands in the docs verbatim, on hosts with the names that the docs use. The last tests
 * lose hosts and recover them as described in docs/how-to/restore.md.
 */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { backUp } from '../support/backups.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { agree as agreeOn, type as typeOn } from '../support/doc-shell.ts';
import { invitationIn } from '../support/lan-hosts.ts';
import { steps } from '../support/pages.ts';

let cluster: Cluster;
/** Host names, in the order in which the hosts join. */
const NAMES = ['attic', 'cellar', 'office', 'shed'] as const;
type Name = (typeof NAMES)[number];
const host = (name: Name): TestNode => cluster.node(NAMES.indexOf(name));

/** Runs shell lines on a host, translating the host names used in the docs. */
const type = (at: Name, lines: string, response?: string): Promise<string> =>
  typeOn(
    host(at),
    lines.replaceAll(
      new RegExp(`\\b(?:${NAMES.join('|')})\\b`, 'g'),
      (name) => cluster.nodes[NAMES.indexOf(name as Name)]?.name ?? name,
    ),
    response,
  );

const agree = (at: Name, look: string): Promise<void> => agreeOn(host(at), look);

const restart = async (names: readonly Name[]): Promise<void> => {
  await Promise.all(names.map((name) => host(name).kill('SIGTERM')));
  await Promise.all(names.map((name) => host(name).start()));
  await cluster.meshed();
};

const leads = (at: Name): Promise<string> =>
  until(`${at} knows a leader`, () => type(at, 'bzzz leader').catch(() => undefined));

const signs = async (at: Name, text: string): Promise<void> => {
  expect(await type(at, `bzzz sign release --message '${text}'`)).toMatch(/^signature +\w{128}$/m);
};

beforeAll(async () => {
  cluster = await Cluster.start(3, { BZZZ_MIN_TERM: '1s' });
  const holders = 'attic,cellar,office';
  await type('attic', `bzzz key create release --threshold 2 --participants ${holders}`);
});
afterAll(() => cluster?.stop());

describe('a healthy cluster', () => {
  it('can be inspected, and a component can be isolated', async () => {
    expect(await type('cellar', `set +e\n${steps('trouble:look')}`)).toMatch(/^ready +yes/m);
    const found = await type('cellar', `set +e\n${steps('doctor:run')}true`);
    expect(found).toMatch(/^HOST +OUTBOUND +INBOUND/m);
    expect(await type('cellar', 'bzzz metrics')).toMatch(/^fallback_events +\d/m);
    const isolated = await type('cellar', steps('operations:isolate'));
    expect(isolated).toMatch(/^dht +hybrid +(?:mock|local) +yes/m);
    const socket = { '~/.local/share/bzzz/control.sock': host('cellar').socketPath };
    const asked = await type('cellar', steps('control:curl', socket));
    expect(asked).toContain(`"peerId":"${host('cellar').peerId}"`);
    const signed = await type('cellar', steps('control:batch', socket));
    expect(signed.match(/^\{"index":[01],"status":200,.*"signature"/gm)).toHaveLength(2);
    const switched = await type('cellar', steps('backends:set'));
    expect(switched.match(/^dht +\w+/gm)).toEqual(['dht        local', 'dht        hybrid']);
    expect(isolated).toMatch(/^dht +hybrid +(?:real|network|dht) *$/m);
  });

  it('changes and compares settings, and serves metrics', async () => {
    const { home, socketPath } = host('cellar');
    const set = await type('cellar', steps('monitoring:set'));
    expect(set).toMatch(/^changed log.level and saved it to [\s\S]*^removed log.level from /m);
    await type('cellar', steps('monitoring:diff'));
    const socket = { '/run/bzzz/control.sock': socketPath };
    expect(await type('cellar', steps('settings:running', socket))).toContain('env BZZZ_MIN_TERM');
    const resting = await type('cellar', steps('trouble:resting', socket));
    expect(resting).toMatch(/^bzzz_election_resting [01]$/m);
    expect(await type('cellar', steps('monitoring:top'))).toMatch(
      /^release +can sign, 1 spare holder/m,
    );
    const exporter = steps('monitoring:exporter', {
      '/run/bzzz/control.sock': socketPath,
      '/var/lib/prometheus/node-exporter': home,
    });
    await type('cellar', exporter);
    const written = readFileSync(join(home, 'bzzz.prom'), 'utf8');
    expect(written).toMatch(/^bzzz_up 1$/m);
    expect(written).toMatch(/^bzzz_real_errors_total\{component="dht"\} \d+$/m);
  });

  it('shows the leader and transfers leadership', async () => {
    expect(await type('attic', steps('voters:leader'))).toMatch(/^1 .* start/m);
    const { peerId } = await host('attic').get<{ peerId: string }>('/v1/leader');
    const next = NAMES.slice(0, 3).find((name) => host(name).peerId !== peerId) ?? 'office';
    const transfer = steps('voters:transfer', { cellar: next });
    expect(await type('attic', transfer)).toContain(host(next).peerId);
  });

  it('reads, writes and unpins content', async () => {
    const home = host('attic').home;
    writeFileSync(join(home, 'page.md'), '# A page\n');
    writeFileSync(join(home, 'beach.mp4'), Buffer.alloc(100_000, 7));
    const shown = await type('attic', 'bzzz key show release');
    const address = /^address +(\S+)/m.exec(shown)?.[1];
    const read = steps('addresses:read');
    expect(await type('attic', `ADDRESS=${address}\n${read}`)).toContain('certificate+cbor');
    const hosts = await type('cellar', steps('addresses:hosts'));
    expect(hosts.match(/ucxl:\/\/n-\w+:node@lab:registry\/self$/gm)).toHaveLength(4);
    const written = await type('attic', steps('addresses:write'));
    const [, , pin = ''] = /(^content hash +(\S+)[\s\S]*)^content hash/m.exec(written) ?? [];
    expect(await type('cellar', `bzzz get ${pin}`)).toBe('# A page\n');
    expect(await type('cellar', steps('addresses:by-name'))).toMatch(
      /^# A page$[\s\S]*beach.mp4$/m,
    );
    const [, large = ''] = /^content hash[\s\S]*^content hash +(\S+)/m.exec(written) ?? [];
    const given = await type('attic', steps('addresses:room', { HASH: large }));
    expect(given).toMatch(/^deleted from .*n2/m);
  });

  it('stores the versions of a file', async () => {
    const written = await type('attic', steps('versions:write'));
    expect(written).toMatch(/^version +1$[\s\S]*^# A page$[\s\S]*^VERSION +TIME/m);
    expect(await type('cellar', steps('versions:find'))).toMatch(/ 1 .* handbook\/page\.md$/m);
    await type('attic', 'echo changed | bzzz put handbook/page.md -');
    expect(await type('attic', steps('versions:earlier'))).toMatch(
      /(?:^-# A page\n\+changed$[\s\S]*){2}^# A page$[\s\S]*^version +3$/m,
    );
    const tree = `mkdir -p site/.git; touch site/a site/.git/b\n${steps('versions:tree')}`;
    expect(await type('attic', tree)).toMatch(/(?:1 file copied$[\s\S]*){2}1 file deleted$/m);
    await type('attic', steps('versions:keep'));
    await type('attic', steps('versions:if-version'));
    const again = type('attic', steps('versions:if-version'));
    await expect(again).rejects.toThrow('CONFLICT');
    expect(await type('cellar', 'bzzz get handbook/page.md')).toBe('# A page\n');
  });

  it('follows links between decisions, and repeats a write', async () => {
    await type('attic', steps('decisions:write'));
    const links = await type('cellar', steps('decisions:links'));
    expect(links).toMatch(/^1 +depends-on +ucxl:\/\/shared:decisions@lab:web\/hosts$/m);
    expect(links).toMatch(/^1 +depends-on +accepted +architecture +ucxl:\S+\/store$/m);
    // An edited or copied decision keeps its content type.
    const at = 'ucxl://shared:decisions@lab:web';
    await type('attic', `EDITOR='sed -i s/accepted/rejected/' bzzz edit '${at}/store'`);
    await type('attic', `bzzz put '${at}/copy' --copy '${at}/*~1/store'`);
    const both = await type('cellar', `bzzz links '${at}/hosts' --back`);
    expect(both).toMatch(/ accepted .*\/copy$[\s\S]* rejected .*\/store$/m);
    const responses = await Promise.all(
      (['attic', 'attic', 'cellar'] as const).map((name, i) => {
        const socket = { '~/.local/share/bzzz/control.sock': host(name).socketPath };
        return type(name, steps('ucxl:curl', socket).replaceAll('hello.json', `hello-${i}.json`));
      }),
    );
    for (const response of responses) {
      expect(response).toContain('"code":"UCXL-201-CREATED"');
      expect(response).toContain('"version":1,');
      expect(response).toContain('"atStart":true,"atEnd":true');
    }
    const address = 'ucxl://shared:notes@lab:handbook/hello.txt';
    const { pin } = await host('cellar').post<{ pin: string }>('/v1/records/announce', { address });
    const asked = `/v1/records/announcers?address=${encodeURIComponent(address)}`;
    const found = await host('attic').get<{ pin: string; holders: string[] }>(asked);
    expect(found).toMatchObject({ pin, holders: [host('cellar').peerId] });
  });

  it('prints new versions as they arrive', async () => {
    const watch = steps('versions:watch').trimEnd();
    const write = 'echo new | bzzz put handbook/new.md - > put';
    await type('attic', `${watch} > seen &\nuntil grep -q ^put seen; do ${write}; done\nkill $!\n`);
    const seen = readFileSync(join(host('attic').home, 'seen'), 'utf8');
    expect(seen).toMatch(/^put +\d+ {2}handbook\/new\.md {2}bafkrei\w+$/m);
  });

  it('exports and imports keys', async () => {
    const exported = await type('attic', steps('forms:public'));
    expect(exported).toMatch(/ED25519 Public-Key[\s\S]*^ssh-ed25519 /m);
    const names = ['attic', 'cellar', 'office'] as const;
    for (const name of names) await type(name, steps('forms:share'));
    const { parties } = await host('attic').get<{ parties: { peerId: string }[] }>(
      '/v1/keys/release',
    );
    const [PEER1 = '', PEER2 = '', PEER3 = ''] = parties.map(({ peerId }) => peerId);
    const filled = { PEER1, PEER2, PEER3, release: 'brought' };
    const line = steps('forms:import', filled).replace('"brought signing"', '"x"');
    for (const name of ['attic', 'cellar'] as const)
      await expect(type(name, line)).rejects.toThrow('more holders must import');
    expect(await type('office', line)).toMatch(/^status +active, imported$/m);
  });
});

it('creates a key with limits', async () => {
  await type('attic', steps('policy:create', { release: 'paid' }));
});

describe('lost hosts', () => {
  it('a permanently lost host is replaced', async () => {
    await host('office').kill();
    await cluster.second(host('attic'), 'remove', host('office'));
    const printed = await type('attic', steps('recovery:remove'));
    expect(printed).toContain('release');
    await cluster.create();
    const INVITATION = invitationIn(printed);
    await type('shed', `INVITATION=${INVITATION}\n${steps('recovery:join')}`);
    host('shed').spawn();
    await cluster.approve(host('shed'));
    await cluster.meshed();
    // Reshare one key by hand. The replacement then moves the others.
    const change = steps('policy:change', { release: 'paid' });
    const [reshare = '', look = ''] = change.split('\n');
    const changed = type('attic', reshare);
    await agree('cellar', look);
    expect(await changed).toMatch(/^threshold +2 of 3$/m);
    const replace = steps('recovery:replace');
    await type('attic', `${replace.trim()} --no-wait --yes office`);
    expect(await type('cellar', replace, `${host('office').name}\n`)).toContain('snapshot save');
    await signs('shed', 'by the one that came');
    // The removed host rejoins with its old data directory.
    const again = invitationIn(await type('attic', 'bzzz invite'));
    await cluster.join(host('office'), again);
    await host('office').start();
    await cluster.meshed();
  });

  it('the remaining hosts recover from losing a majority of voters', async () => {
    type Member = { readonly peerId: string; readonly voter: boolean };
    const voters = await until('three voters', async () => {
      const { members } = await host('attic').get<{ members: Member[] }>('/v1/roster');
      const all = members.filter(({ voter }) => voter);
      return all.length === 3 && all;
    });
    const votes = (name: Name): boolean => voters.some((v) => v.peerId === host(name).peerId);
    const lost = NAMES.filter(votes).slice(0, 2);
    const left = NAMES.filter((name) => !lost.includes(name));
    await Promise.all(lost.map((name) => host(name).kill()));
    const [first = 'attic', second = 'attic'] = left;
    const look = steps('recovery:left');
    expect(await type(first, look)).toMatch(/offline/);
    const filled = { attic: host(first).name, cellar: host(second).name };
    const recover = steps('recovery:voters', filled);
    expect(await type(first, recover, 'lab\n')).toMatch(/\bstate +waiting/);
    expect(await type(second, recover, 'lab\n')).toMatch(/\bstate +done/);
    await leads(first);
    // The lost voters return with no new entries, and run the same command to rejoin.
    for (const name of lost) {
      await host(name).start();
      await type(name, recover, 'lab\n');
    }
    await cluster.meshed();
  });

  it('all hosts are restored from their backups', async () => {
    const onEach = (work: (name: Name) => Promise<unknown>) => Promise.all(NAMES.map(work));
    await onEach((name) => {
      writeFileSync(join(host(name).home, 'pass'), 'five random words\n', { mode: 0o600 });
      const node = host(name);
      return backUp(node, join(node.home, 'node.backup'), join(node.home, 'pass'));
    });
    await onEach((name) => host(name).kill());
    await onEach((name) => {
      rmSync(host(name).dataDir, { recursive: true });
      return type(name, 'bzzz restore node.backup --passphrase-file pass');
    });
    await onEach((name) => host(name).start());
    await cluster.meshed();
    // No holder can confirm the rules, so each owner has to.
    for (const name of ['attic', 'cellar', 'shed'] as const)
      await type(name, 'bzzz key start release');
    await signs('shed', 'before anybody leads');
    await expect(type('attic', 'bzzz leader')).rejects.toThrow('NO_LEADER');
    const line = steps('recovery:one-voter');
    // The other hosts wait for the new voter's confirmation.
    expect(await type('attic', line)).toMatch(/^state +done/m);
    await onEach(async (name) => expect(await type(name, line)).toMatch(/^state +done/m));
    await restart(NAMES);
    // The only voter leads first, but it promotes others, and any of them may win a later election.
    await leads('cellar');
    // The recovery has left them out, so the leader does not promote them by itself.
    await until('a promotion', () => type('attic', 'bzzz roster promote cellar'));
    await until('an approval', () =>
      expect(type('attic', 'bzzz roster promote shed'))
        .rejects.toThrow('APPROVAL_REQUIRED')
        .then(() => true),
    );
    await until('another promotion', () => type('cellar', 'bzzz roster promote shed'));
    await until('others vote again', async () => {
      const { voters, warnings } = await host('attic').get<{ voters: number; warnings: string[] }>(
        '/v1/status',
      );
      return voters >= 3 && !warnings.join().includes('does not vote in elections');
    });
    await type('attic', 'bzzz key refresh release');
  });
});
