/** Tests that editing one setting in a YAML file leaves the rest of the text unchanged. */

import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { settingsFile } from '../../scripts/package/settings.ts';
import { withoutSetting, withSetting } from '../../src/config/edit.ts';
import { documentOf } from '../../src/config/yaml-file.ts';

const read = async (text: string) => ({ text, document: await documentOf('x.yaml', text) });
const set = async (text: string, name: string, value: string): Promise<string> =>
  withSetting(await read(text), name, value);
const unset = async (text: string, name: string): Promise<string> =>
  withoutSetting(await read(text), name);

describe('withSetting', () => {
  it.each([
    ['an empty file', '', 'log.level: debug\n'],
    [
      'a value with comments around it',
      '# mine\nlog.level: info   # for now\n\ndht.replication: 3\n',
      '# mine\nlog.level: debug   # for now\n\ndht.replication: 3\n',
    ],
    [
      'a mapping',
      'log:\n  format: json\n  level: "info"\n',
      'log:\n  format: json\n  level: debug\n',
    ],
    ['a mapping below bzzz', 'bzzz:\n  log: {level: info}\n', 'bzzz:\n  log: {level: debug}\n'],
    ['a key without a value', 'log.level:\n', 'log.level: debug\n'],
    ['no final newline', 'dht.replication: 3', 'dht.replication: 3\nlog.level: debug\n'],
    ['indented keys', '  dht.replication: 3\n', '  dht.replication: 3\n  log.level: debug\n'],
    ['CRLF line endings', 'a: 1\r\n', 'a: 1\r\nlog.level: debug\r\n'],
    ['a top-level flow mapping', '{log.format: json}\n', '{log.level: debug, log.format: json}\n'],
    [
      'a commented-out default',
      '# least level\n#log.level: info\n\n# other\n#log.format: json\n',
      '# least level\n#log.level: info\nlog.level: debug\n\n# other\n#log.format: json\n',
    ],
  ])('replaces or adds the setting: %s', async (_what, before, after) => {
    expect(await set(before, 'log.level', 'debug')).toBe(after);
  });

  it('replaces a multi-line list', async () => {
    const text =
      'node.listen:\n  - /ip4/10.0.0.1/tcp/1\n  - /ip4/10.0.0.2/tcp/1\nlog.level: info\n';
    const changed = await set(text, 'node.listen', '/ip4/10.0.0.3/tcp/1');
    expect(parse(changed)).toEqual({ 'node.listen': '/ip4/10.0.0.3/tcp/1', 'log.level': 'info' });
  });

  it.each(['3', 'true', 'a: b', '#5', 'uptime=0.3,capabilities=0.7', "it's", '- x', 'null'])(
    'writes %o so that it parses back unchanged',
    async (value) => {
      expect(String(parse(await set('', 'x', value)).x)).toBe(value);
      expect(String(parse(await set('{x: 1, y: 2}', 'x', value)).x)).toBe(value);
    },
  );

  it('works on the packaged file, in which all settings are commented out', async () => {
    const file = settingsFile();
    const changed = await set(file, 'dht.replication', '3');
    expect(parse(changed)).toEqual({ 'dht.replication': 3 });
    expect(changed.replace('dht.replication: 3\n', '')).toBe(file);
    expect(await unset(changed, 'dht.replication')).toBe(file);
  });
});

describe('withoutSetting', () => {
  it.each([
    ['its line', '# a\nlog.level: x # for now\n\nlog.format: y\n', '# a\n\nlog.format: y\n'],
    ['the only key', 'log.level: x', ''],
    ['a last line that has no newline', 'log.format: y\nlog.level: x', 'log.format: y\n'],
    ['a key in quotes', '"log.level": \'x\'\nlog.format: y\n', 'log.format: y\n'],
    ['a key without a value', 'log.level:\nlog.format: y\n', 'log.format: y\n'],
    ['a key on a line of its own', '? log.level\n: x\nlog.format: y\n', 'log.format: y\n'],
    ['one key of a mapping', 'log:\n  level: x\n  format: y\n', 'log:\n  format: y\n'],
    [
      'the last key of a mapping',
      'log:\n  format: y\n  level: x\na: 1\n',
      'log:\n  format: y\na: 1\n',
    ],
    ['a mapping that becomes empty', 'a: 1\nlog: # c\n  level: x\nb: 1\n', 'a: 1\nb: 1\n'],
    ['two nested mappings that become empty', 'bzzz:\n  log:\n    level: x\n', ''],
    [
      'only the inner mapping if the outer has other keys',
      'bzzz:\n  log:\n    level: x\n  a: 1\n',
      'bzzz:\n  a: 1\n',
    ],
    ['a dotted key below bzzz', 'bzzz:\n  log.level: x\n  a: 1\n', 'bzzz:\n  a: 1\n'],
    [
      'a mapping with comments on lines of their own',
      'log:\n  # why\n  level: x\n  # more\n# b\nb: 1\n',
      '  # why\n  # more\n# b\nb: 1\n',
    ],
    ['a key from a CRLF file', 'a: 1\r\nlog:\r\n  level: x\r\nb: 1\r\n', 'a: 1\r\nb: 1\r\n'],
    ['a multi-line scalar', 'log.level: >-\n  x\n  y\n\nb: 1\n', '\nb: 1\n'],
    ['the first key of a flow mapping', 'log: {level: x, format: y}\n', 'log: {format: y}\n'],
    ['the last key of a flow mapping', 'log: { format: y, level: x }\n', 'log: { format: y }\n'],
    ['a flow mapping that becomes empty', 'log: {\n  level: x\n}\nb: 1\n', 'b: 1\n'],
    ['the only key of a top-level flow mapping', '{"log": {"level": "x"}}\n', '{}\n'],
    [
      'one line of a multi-line flow mapping',
      'log: {\n  level: x, # c\n  # d\n  format: y,\n}\n',
      'log: {\n  # d\n  format: y,\n}\n',
    ],
    ['none', '#log.level: info\nlog:\n  format: y\n', '#log.level: info\nlog:\n  format: y\n'],
    ['nothing from an empty file', '', ''],
  ])('removes %s', async (_what, before, after) => {
    expect(await unset(before, 'log.level')).toBe(after);
  });

  it('removes a list and keeps the comments after it', async () => {
    const text = 'node:\n  listen:\n    - /a # c\n    - /b\n    # d\n  name: x\n';
    expect(await unset(text, 'node.listen')).toBe('node:\n    # d\n  name: x\n');
  });

  it('removes a setting whose value is a mapping', async () => {
    const text = 'election:\n  weights:\n    uptime: 1\n    b: 0\nlog.level: x\n';
    expect(await unset(text, 'election.weights')).toBe('log.level: x\n');
  });

  it('finds a setting under the root rustle', async () => {
    const text = 'rustle:\n  connector:\n    backend: dht\nbzzz:\n  log.level: x\n';
    expect(await unset(text, 'connector.backend')).toBe('bzzz:\n  log.level: x\n');
  });
});
