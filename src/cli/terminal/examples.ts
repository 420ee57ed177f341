/**
 * Examples of commands, for `--help` and the manual page. A test parses each.
 * @module
 */
import type { Command } from 'commander';

/** By the name of the command as it is typed after `bzzz`; the empty one is `bzzz --help`. */
const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  '': [
    'bzzz init --cluster lab',
    'bzzz key create release --threshold 2 --parties 3',
    'bzzz sign release --file app.tar.gz --out app.sig',
    'bzzz help key create',
  ],
  init: ['bzzz init --cluster lab'],
  join: ['bzzz join bzzz1abc', 'bzzz join -'],
  invite: ['bzzz invite', 'bzzz invite --hosts 4 --ttl 1d --out invitation'],
  'invite ls': ['bzzz invite ls'],
  'invite revoke': ['bzzz invite revoke 5f0c2b9a41d3e877'],
  leave: ['bzzz leave'],
  ui: ['bzzz ui', 'bzzz ui --port 8751 --no-open'],
  top: ['bzzz top', 'bzzz top --once --find release'],
  mcp: ['bzzz mcp', 'bzzz mcp --may read'],
  'queue ls': ['bzzz queue ls'],
  'queue retry': ['bzzz queue retry 0001'],
  'queue drop': ['bzzz queue drop 0001'],
  'token create': [
    'bzzz token create --may read,sign:release --name ci --ttl 30d',
    "bzzz token create --may 'write:ucxl://shared:notes@lab:any/**' --out notes.token",
  ],
  'token certificate': ['bzzz token certificate --out attic.pem'],
  'token ls': ['bzzz token ls'],
  'token revoke': ['bzzz token revoke ci'],
  daemon: ['bzzz daemon', 'bzzz daemon --wait --listen :4751 --log-level debug'],
  status: ['bzzz status', 'bzzz status --watch'],
  peers: ['bzzz peers', 'bzzz peers --full'],
  health: ['bzzz health'],
  doctor: ['bzzz doctor'],
  bundle: ['bzzz bundle', 'bzzz bundle --out /tmp/shelf.tar.gz'],
  events: ['bzzz events --follow'],
  leader: ['bzzz leader', 'bzzz leader --history'],
  'leader transfer': ['bzzz leader transfer', 'bzzz leader transfer cellar'],
  'leader step-down': ['bzzz leader step-down'],
  roster: ['bzzz roster'],
  'roster promote': ['bzzz roster promote cellar'],
  'roster demote': ['bzzz roster demote cellar'],
  'roster remove': ['bzzz roster remove cellar', 'bzzz roster remove ..nQ7vQb --yes cellar'],
  'roster recover': ['bzzz roster recover --voters cellar,attic,shed'],
  'key create': [
    'bzzz key create release --threshold 2 --parties 3',
    'bzzz key create coins --suite secp256k1-tr --threshold 2 --participants attic,cellar,shed',
    'bzzz key create release --threshold 3 --parties 5 --policy approve --purpose releases',
    'bzzz key create ca --threshold 2 --parties 3 --allow ssh-cert:principal=deploy,max=8h',
  ],
  'key ls': ['bzzz key ls'],
  'key show': ['bzzz key show release'],
  'key export': [
    'bzzz key export release',
    'bzzz key export release --format minisign --out release.pub',
  ],
  'key share': ['bzzz key share release --out release.share'],
  'key import': [
    'bzzz key import mine.json --public all.json --name old --participants attic,cellar,shed',
  ],
  'key refresh': ['bzzz key refresh release'],
  'key reshare': ['bzzz key reshare release --threshold 2 --participants attic,cellar,shed'],
  'key rules': [
    'bzzz key rules release --policy approve',
    'bzzz key rules release --requester attic,cellar --max-rate 10',
  ],
  'key repair': ['bzzz key repair release cellar'],
  'key stop': ['bzzz key stop release'],
  'key start': ['bzzz key start release'],
  'key retire': ['bzzz key retire release', 'bzzz key retire release --wipe --yes release'],
  'key resolve': ['bzzz key resolve release --with cellar'],
  'key trust': [
    'bzzz key trust release 5b0e7d1c9a4f38e2b6d07c51a9e3f4826d1b0c7e95a3f28d4c6b1e0f7a92d358',
  ],
  'key forget': ['bzzz key forget old-release', 'bzzz key forget --creator shed'],
  'key passphrase': ['bzzz key passphrase --file pass', 'bzzz key passphrase --none'],
  sign: [
    'bzzz sign release --message hello',
    'bzzz sign release --file app.tar.gz --out app.sig',
    'bzzz sign release --file app.tar.gz --format minisign',
    'bzzz sign release - --quiet',
  ],
  agent: ['bzzz agent', 'bzzz agent --json'],
  verify: [
    'bzzz verify release --file app.tar.gz --signature-file app.sig',
    'bzzz verify --key release.pub --file app.tar.gz --signature-file app.tar.gz.minisig',
  ],
  'session ls': ['bzzz session ls'],
  'session show': [
    'bzzz session show 5f0c2b9a41d3e877',
    'bzzz session show 5f0c2b9a41d3e877 --out message',
  ],
  'session watch': ['bzzz session watch'],
  'session cancel': ['bzzz session cancel 5f0c2b9a41d3e877'],
  'session approve': ['bzzz session approve 5f0c2b9a41d3e877'],
  'session deny': ['bzzz session deny 5f0c2b9a41d3e877 --reason untested'],
  'session join': ['bzzz session join bzzzs1abc'],
  get: [
    'bzzz get ucxl://self:notes@lab:handbook/page.md',
    "bzzz get 'ucxl://self:notes@lab:handbook/*~7/page.md'",
  ],
  put: [
    'bzzz put ucxl://self:notes@lab:handbook/page.md --file page.md',
    "bzzz put ucxl://self:web@lab:etc/site --copy 'ucxl://self:web@lab:etc/~~1/site'",
    'bzzz put ucxl://shared:decisions@lab:web/store --file store.json --type decision',
    'bzzz put ucxl://shared:secrets@lab:db/password --file password --for cellar,attic',
  ],
  edit: ['bzzz edit ucxl://shared:notes@lab:handbook/page.md'],
  history: ['bzzz history ucxl://shared:notes@lab:handbook/page.md'],
  discover: ["bzzz discover 'ucxl://any:notes@lab:any/**' --since 24h"],
  watch: [
    "bzzz watch 'ucxl://any:notes@lab:any/**' --json",
    'bzzz watch ucxl://shared:config@lab:web/site.conf --exec ./take-config',
  ],
  links: [
    'bzzz links ucxl://shared:decisions@lab:web/store',
    'bzzz links ucxl://shared:decisions@lab:web/store --back --depth 9 --type depends-on',
  ],
  rm: ['bzzz rm ucxl://self:notes@lab:handbook/page.md', 'bzzz rm --list'],
  resolve: ['bzzz resolve ucxl://leader:slurp@lab:election/current'],
  'job ls': ['bzzz job ls'],
  'job submit': ['bzzz job submit refresh release'],
  'backend show': ['bzzz backend show'],
  'backend set': ['bzzz backend set dht local', 'bzzz backend set dht hybrid --percent 50'],
  'backend rollback': ['bzzz backend rollback'],
  isolate: ['bzzz isolate dht'],
  metrics: ['bzzz metrics'],
  backup: ['bzzz backup cellar.backup --passphrase-file pass'],
  restore: ['bzzz restore cellar.backup --passphrase-file pass'],
  audit: ['bzzz audit --since 2h', 'bzzz audit --key release --follow'],
  'audit verify': ['bzzz audit verify'],
  'audit archive': ['bzzz audit archive old.audit --before 90d'],
  'audit score': ['bzzz audit score'],
  'config show': ['bzzz config show --origin'],
  'config check': ['bzzz config check'],
  'config set': [
    'bzzz config set log.level debug',
    'bzzz config set dht.replication 3 --after-restart',
  ],
  'config unset': ['bzzz config unset log.level'],
  'config diff': ['bzzz config diff', 'bzzz config diff --all'],
  demo: ['bzzz demo', 'bzzz demo --keep', 'bzzz demo --end /tmp/bzzz-demo-x1Y2z3'],
  completion: ['bzzz completion bash'],
  version: ['bzzz version'],
};

/** The words that follow `bzzz` for a command, such as `key create`. */
export const pathOf = (command: Command): string =>
  command.parent === null ? '' : `${pathOf(command.parent)} ${command.name()}`.trim();

export const examplesOf = (command: Command): readonly string[] => EXAMPLES[pathOf(command)] ?? [];

/** Adds the examples to the help of a command and of all below it. */
export function addExamples(command: Command): void {
  // Scripts that read the list of commands in a help take no example for one.
  const lines = examplesOf(command).map((line) => `  $ ${line}`);
  const title = lines.length === 1 ? 'Example' : 'Examples';
  if (lines.length > 0) command.addHelpText('after', `\n${title}:\n${lines.join('\n')}`);
  for (const child of command.commands) addExamples(child);
}
