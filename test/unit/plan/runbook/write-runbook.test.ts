/**
 * Tests how a plan becomes a runbook: the order of the steps, the parts, the blanks, and steps that a tool cannot do.
 */
import { describe, expect, test } from 'vitest';
import type { AdapterSpec } from '../../../../src/device/adapter.ts';
import { partScript } from '../../../../src/plan/runbook/console-script.ts';
import { runbookText } from '../../../../src/plan/runbook/markdown.ts';
import type { Runbook } from '../../../../src/plan/runbook/runbook.ts';
import { writersFor } from '../../../../src/plan/runbook/step-writer.ts';
import { writeRunbook } from '../../../../src/plan/runbook/write-runbook.ts';
import { bindContracts, contractRoles } from '../../../../src/playbook/bind-contracts.ts';
import { aRecord, type PlanOf, runbookPlan } from '../../../support/cloudhsm/runbook-plan.ts';
import { ADAPTERS } from '../../../support/engine/adapters.ts';

/** The older tool writes lines only on request. */
const WITH_KEY_MGMT_UTIL = writersFor('key_mgmt_util', ADAPTERS);

async function written(of: PlanOf, adapters: Parameters<typeof writeRunbook>[2] = ADAPTERS): Promise<Runbook> {
  const { plan, playbook } = await runbookPlan(of);
  return await writeRunbook(plan, playbook, adapters);
}

const IMPORT_INTO_CLUSTER = { playbook: 'import-plaintext-key', adapters: { cluster: 'cloudhsm' }, records: [] };

const textOf = (runbook: Runbook): string => [...runbookText(runbook)].join('\n');

function commandsOf(runbook: Runbook): string[] {
  return runbook.parts.flatMap(({ blocks }) =>
    blocks.flatMap(({ entries }) =>
      entries.flatMap(({ lines }) => lines.flatMap((line) => (line.kind === 'command' ? [line.text] : []))),
    ),
  );
}

const commandOf = (runbook: Runbook, beginning: string): string =>
  commandsOf(runbook).find((command) => command.startsWith(beginning)) ?? `no ${beginning}`;

function scriptsOf(runbook: Runbook): string {
  return runbook.parts.flatMap((part) => [...partScript(runbook, part)]).join('\n');
}

describe('a runbook', () => {
  test('handles all keys step by step, with a block for each key', async () => {
    const records = [aRecord('payments-1'), aRecord('payments-2', { kcv: 'ffffff' })];
    const one = await written({ playbook: 'cluster-to-cluster', records: records.slice(0, 1) });
    const two = await written({ playbook: 'cluster-to-cluster', records });
    expect(two.parts).toHaveLength(one.parts.length);
    const headings = two.parts.flatMap(({ number, blocks }) => blocks.map(({ heading }) => `${number} ${heading}`));
    const ofKeys = headings.filter((heading) => heading.includes('Key "payments'));
    const [first, second] = [...new Set(ofKeys.map((heading) => heading.split(' ')[0]))];
    expect(Number(second)).toBe(Number(first) + 1);
    expect(ofKeys.map((heading) => heading.replace(/ \(.*/, ''))).toEqual([
      `${first} Key "payments-1"`,
      `${first} Key "payments-2"`,
      `${second} Key "payments-1"`,
      `${second} Key "payments-2"`,
    ]);
  });

  test('moves the canary key first, and deletes it on both devices', async () => {
    const commands = commandsOf(await written({ playbook: 'cluster-to-cluster', records: [aRecord('payments-1')] }));
    const at = (part: string) => commands.findIndex((command) => command.includes(part));
    const removals = commands.flatMap((command, index) =>
      command.startsWith('key delete') && command.includes('keyferry-canary') ? [index] : [],
    );
    expect(removals).toHaveLength(2);
    expect(Math.max(...removals)).toBeLessThan(at('attr.label=payments-1'));
  });

  test('shows what is in a label, and looks for a key by its id if nobody can type the label', async () => {
    const [tag, turned] = ['<script>alert(1)</script>', 'pay\u202egnp.1'];
    const runbook = await written({ playbook: 'cluster-to-cluster', records: [aRecord(tag), aRecord(turned)] });
    const text = textOf(runbook);
    expect(text).toContain('### Key "\\<script>alert(1)\\</script>"');
    expect(text).toContain('### Key "pay\\u{202e}gnp.1"');
    expect(text).not.toContain('\u202e');
    expect(scriptsOf(runbook)).not.toContain('\u202e');
    const prose = text.split('\n').filter((line) => !line.startsWith('    '));
    expect(prose.join('\n')).not.toMatch(/(?<!\\)</);
  });

  test('names the keys that stay, and has no commands for them', async () => {
    const records = [aRecord('payments-1'), aRecord('stays')];
    const text = textOf(await written({ playbook: 'cluster-to-cluster', records, skipped: ['stays'] }));
    expect(text).toContain('- "stays" (key1): not extractable');
    expect(text.split('stays')).toHaveLength(2);
  });

  test('is refused for more keys than a person can type', async () => {
    const { plan, playbook } = await runbookPlan({ playbook: 'cluster-to-cluster', records: [] });
    const summary = { total: 10_001, move: 10_001, skip: 0, block: 0, duplicate: 0 };
    const huge = { ...plan, head: { ...plan.head, summary } };
    await expect(writeRunbook(huge, playbook, ADAPTERS)).rejects.toMatchObject({ code: 'usage' });
  });
});

describe('the commands of a runbook', () => {
  test('are those of cloudhsm-cli, with label, id and attributes in one command', async () => {
    const records = [aRecord('payments-1')];
    const commands = commandsOf(await written({ playbook: 'cluster-to-cluster', records }));
    expect(commands.filter((command) => !/^(?:key|user|quorum) /.test(command))).toEqual([]);
    const kek = '--filter attr.class=secret-key attr.label=transit_kek attr.id=0x6b662d64316365353730302d6b656b';
    expect(commands.filter((command) => /^key unwrap .*key0/.test(command))).toEqual([
      `key unwrap aes-zero-pad ${kek} --data-path kf-d1ce5700-key0-wrapped.wrapped --key-type-class aes ` +
        '--label payments-1 --attributes id=0x0badc0de encrypt=true decrypt=true sign=false verify=false',
    ]);
    const classic = commandsOf(await written({ playbook: 'classic-to-cloudhsm', records }));
    expect(classic.filter((command) => /^key unwrap .*key0/.test(command))).toEqual([
      expect.stringMatching(
        /^key unwrap rsa-oaep --hash-function sha1 --mgf mgf1-sha1 --filter attr\.class=private-key /,
      ),
    ]);
  });

  test('are typed in a session on the cluster of the part, also if the tool knows several', async () => {
    const runbook = await written({ playbook: 'cluster-to-cluster', records: [aRecord('payments-1')] });
    expect(textOf(runbook).split('add --cluster-id with the id of this cluster')).toHaveLength(
      runbook.parts.length + 1,
    );
  });

  test('carry a key in plaintext under RSA between the cluster and openssl', async () => {
    const of = { ...IMPORT_INTO_CLUSTER, files: ['keys/one.key'] };
    const runbook = await written({ ...of, inputs: { files: 'keys/*' } });
    expect(runbook.parts.map(({ tool }) => tool?.name ?? null)).toEqual(['cloudhsm-cli', null, 'cloudhsm-cli', null]);
    const text = textOf(runbook);
    expect(text).toContain('THIS EXPOSES KEY BYTES IN PLAINTEXT');
    expect(text).toMatch(/openssl pkeyutl -encrypt -pubin .* -in keys\/one\.key /);
    const arrival = commandsOf(runbook).find((command) => command.startsWith('key unwrap'));
    expect(arrival).toMatch(/--label one\.key --attributes id=0x\w+ extractable=false /);
  });

  test('key_mgmt_util: between two clusters the header carries label, id and rights; from elsewhere they are typed', async () => {
    const records = [aRecord('payments-1', { id: Buffer.from('id-1').toString('hex') })];
    const clusters = await written({ playbook: 'cluster-to-cluster', records }, WITH_KEY_MGMT_UTIL);
    const arrival = commandsOf(clusters).filter((command) => /^unWrapKey.*key0/.test(command));
    expect(arrival).toEqual([expect.stringMatching(/-m 6$/)]);
    const classic = await written({ playbook: 'classic-to-cloudhsm', records }, WITH_KEY_MGMT_UTIL);
    const typed = commandsOf(classic).filter((command) => /^unWrapKey.*key0/.test(command));
    expect(typed).toEqual([expect.stringMatching(/-m 8 -t 2 -noheader -l payments-1 -id id-1 -kc 4 -kt 31$/)]);
  });

  test('key_mgmt_util: wrap copies with their own names without a header', async () => {
    const runbook = await written({ playbook: 'split-wrap-roles', records: [] }, WITH_KEY_MGMT_UTIL);
    expect(commandOf(runbook, 'wrapKey')).toMatch(/-noheader$/);
    expect(commandOf(runbook, 'unWrapKey')).toContain('-noheader -l split-wrap-only -id kf-d1ce5700-copy_one');
  });

  test('rights and sharing name the key by a filter and the user by name, so nobody fills in a handle', async () => {
    const runbook = await written({ playbook: 'split-wrap-roles', records: [] });
    expect(commandOf(runbook, 'key share')).toBe(
      'key share --filter attr.class=secret-key attr.label=split-wrap-only ' +
        'attr.id=0x6b662d64316365353730302d636f70795f6f6e65 --username crypto_user5 --role crypto-user',
    );
    const rights = commandsOf(runbook).filter((command) => command.startsWith('key set-attribute'));
    expect(rights.some((command) => /split-wrap-only.*--name unwrap --value false$/.test(command))).toBe(true);
    const blanks = scriptsOf(runbook).match(/^<[^<>]+> :=/gm) ?? [];
    expect(new Set(blanks)).toEqual(new Set(['<crypto user> :=', '<password> :=']));
  });

  test('include attempts that the HSM must refuse', async () => {
    const runbook = await written({ playbook: 'split-wrap-roles', records: [] });
    const text = textOf(runbook);
    expect(text.match(/Check: the HSM refuses this. If it does not, stop/g)).toHaveLength(2);
    expect(text).not.toContain('keyferry has no lines for');
  });

  test('a quorum: the token, the signatures and the user in one session, because the token ends with it', async () => {
    const inputs = { username: 'auditor' };
    const runbook = await written({ playbook: 'quorum-create-user', records: [], inputs });
    expect(runbook.parts.map(({ tool }) => tool?.name)).toEqual(['cloudhsm-cli', 'cloudhsm-cli']);
    expect(commandsOf(runbook)).toEqual([
      'quorum token-sign generate --service user --token quorum/user.token',
      'user create --username auditor --role crypto-user --approval quorum/user.token',
      'user list',
      'quorum token-sign list-quorum-values',
      'key list --verbose --max-items 100000',
    ]);
    const text = textOf(runbook);
    expect(text).toContain('LEAVE THIS SESSION OPEN');
    expect(text).toContain('of the officers as many as the quorum wants sign quorum/user.token');
    expect(text).toContain('  <new password of auditor>');
    expect(scriptsOf(runbook)).toContain('login --username <officer> --role admin\n<password of the officer>');
  });

  test('lock a copy if the input asks for that', async () => {
    const records = [aRecord('payments-1')];
    const runbook = await written(
      { playbook: 'cluster-to-cluster', records, inputs: { extractable: 'false' } },
      WITH_KEY_MGMT_UTIL,
    );
    expect(commandsOf(runbook).find((command) => /^unWrapKey.*key0/.test(command))).toMatch(/-m 6 -nex$/);
  });

  test('what the tool cannot do stands there in words', async () => {
    const text = textOf(
      await written({ playbook: 'classic-to-cloudhsm', records: [aRecord('payments-1')] }, WITH_KEY_MGMT_UTIL),
    );
    expect(text).toContain('The id (hex 0badc0de) is not text, so this tool cannot give it');
  });

  test('what the tool cannot set, cloudhsm-cli narrows before the key is used', async () => {
    const runbook = await written(
      { playbook: 'classic-to-cloudhsm', records: [aRecord('payments-1')] },
      WITH_KEY_MGMT_UTIL,
    );
    const commands = commandsOf(runbook);
    const filter = 'attr.class=private-key attr.label=classic_wrap attr.id=0x6b662d64316365353730302d70616972';
    const narrowed = commands.indexOf(`key set-attribute --filter ${filter} --name decrypt --value false`);
    expect(narrowed).toBeGreaterThan(commands.findIndex((command) => command.startsWith('genRSAKeyPair')));
    expect(narrowed).toBeLessThan(commands.findIndex((command) => command.startsWith('unWrapKey')));
  });

  test('a Classic partition has the PKCS#11 calls, and lines of its client where there are any', async () => {
    const runbook = await written({ playbook: 'classic-to-cloudhsm', records: [aRecord('payments-1')] });
    const ofClassic = runbook.parts.filter(({ device }) => device?.role === 'classic');
    expect(new Set(ofClassic.map(({ tool }) => tool?.name ?? null))).toEqual(new Set([null, 'luna_client']));
    expect(commandOf(runbook, 'cmu import')).toMatch(
      /^cmu import -inputFile=\S+\.pem -label=classic_wrap -slot=<slot>$/,
    );
    expect(commandOf(runbook, 'keyferry set-wrap')).toContain('<handle of "classic_wrap" public key (wrapper)>');
    expect(scriptsOf(runbook)).toContain(
      '<handle of "payments-1" secret key (key0)> = cmu list -label=payments-1 -slot=<slot>\n<password of the partition>\n',
    );
    const text = textOf(runbook);
    expect(text).toContain(
      'C_WrapKey, mechanism CKM_RSA_PKCS_OAEP, hashAlg CKM_SHA_1, mgf CKG_MGF1_SHA1, no source data',
    );
    expect(text).toContain('CKA_EXTRACTABLE must be true');
  });

  test('key bytes in plaintext are shouted about, wherever a line makes or takes them', async () => {
    const runbook = await written(
      { playbook: 'cluster-to-cluster-plaintext', records: [aRecord('payments-1')] },
      WITH_KEY_MGMT_UTIL,
    );
    for (const { blocks } of runbook.parts) {
      for (const { lines } of blocks.flatMap(({ entries }) => entries)) {
        const isClear = lines.some((line) => line.kind === 'command' && /^(?:exSymKey|imSymKey) /.test(line.text));
        const isShouted = lines.some((line) => line.text.startsWith('THIS EXPOSES KEY BYTES IN PLAINTEXT'));
        expect(isShouted).toBe(isClear);
      }
    }
    expect(textOf(runbook)).toContain('THIS EXPOSES KEY BYTES IN PLAINTEXT');
  });

  test('a key from a file in plaintext arrives as one that is non-exportable, unless the playbook lets it', async () => {
    const of = { ...IMPORT_INTO_CLUSTER, files: ['keys/one.key', 'keys/no way.key'] };
    const commands = commandsOf(await written({ ...of, inputs: { files: 'keys/*' } }, WITH_KEY_MGMT_UTIL));
    expect(commands.filter((command) => command.includes('-f keys/'))).toEqual([
      expect.stringMatching(/^imSymKey -f keys\/one\.key -w <[^<>]+> -t 31 -l \S+-clear -sess$/),
    ]);
    const arrival = commands.find((command) => command.startsWith('unWrapKey'));
    expect(arrival).toMatch(/-l one\.key -id \S+ -kc 4 -kt 31 -nex$/);
    const leaving = await written({ ...of, inputs: { files: 'keys/*', extractable: true } }, WITH_KEY_MGMT_UTIL);
    expect(commandsOf(leaving).find((command) => command.startsWith('imSymKey'))).toMatch(/-t 31 -l one\.key -id \S+$/);
    expect(commandsOf(leaving).join('\n')).not.toContain('unWrapKey');
    const text = textOf(leaving);
    expect(text).toContain('Shred keys/one.key on every host');
    expect(text).toContain('The name of the file keys/no way.key cannot be typed in this tool');
  });

  test.each([
    ['hsm-to-hsm', {}],
    ['replace-keys', { type: 'aes-256' }],
    ['replace-signing-keys', { folder: '/requests' }],
    ['store-certificates', { files: '/answers/*.pem' }],
    ['retire-keys-1-stop-encrypting', {}],
    ['retire-keys-2-stop-decrypting', {}],
    ['retire-keys-3-destroy', { elsewhere: 'nothing' }],
    ['reencrypt-data', { manifest: '/data/files.csv' }],
    ['rewrap-data-keys', { manifest: '/data/keys.csv', allow_unwrap: 'payments-1' }],
    ['commit-data', { manifest: '/data/files.csv' }],
  ])('%s has a sentence or a line for every step, on any device and on a cluster', async (name, inputs) => {
    const isOfFiles = 'manifest' in inputs || 'files' in inputs;
    const of = {
      playbook: name,
      inputs,
      records: isOfFiles ? [] : [aRecord('payments-1')],
      files: isOfFiles ? ['/data/a'] : [],
    };
    const { plan, playbook } = await runbookPlan(of);
    for (const adapter of ['pkcs11', 'cloudhsm']) {
      const devices = plan.head.devices.map((device) => ({ ...device, adapter }));
      const adapters = new Map(contractRoles(playbook).map((role) => [role, ADAPTERS[adapter] as AdapterSpec]));
      const bound = bindContracts(playbook, adapters, plan.head.inputs);
      const text = textOf(await writeRunbook({ ...plan, head: { ...plan.head, devices } }, bound, ADAPTERS));
      expect(text).not.toMatch(/keyferry (has no lines|knows no tool for)|undefined|null|NaN|\[object/);
    }
  });

  test('remove exactly the uses that an old key has', async () => {
    const record = aRecord('payments-1', { attributes: { encrypt: true, decrypt: true, wrap: false } });
    const { plan, playbook } = await runbookPlan({ playbook: 'retire-keys-1-stop-encrypting', records: [record] });
    const devices = plan.head.devices.map((device) => ({ ...device, adapter: 'cloudhsm' }));
    const runbook = await writeRunbook({ ...plan, head: { ...plan.head, devices } }, playbook, ADAPTERS);
    const lines = commandsOf(runbook).filter((line) => line.includes('label=payments-1'));
    expect(lines).toEqual([expect.stringMatching(/^key set-attribute .* --name encrypt --value false$/)]);
  });

  test('an adapter without a runbook is said to have none', async () => {
    const text = textOf(await written({ playbook: 'cluster-to-cluster', records: [aRecord('payments-1')] }, {}));
    expect(text).toContain('keyferry knows no tool for this device');
    expect(text).not.toContain('genRSAKeyPair');
  });
});

describe('a label with special characters', () => {
  test.each([
    ['a line break', 'payments-1\ndeleteKey -k 7'],
    ['a quotation mark', 'payments-1" -nex "'],
    ['a blank of its own', 'payments-<password>'],
  ])('never becomes part of a command: %s', async (_what, label) => {
    const current = await written({ playbook: 'cluster-to-cluster', records: [aRecord(label)] });
    expect(commandsOf(current).filter((line) => /deleteKey|-nex|<password>/.test(line))).toEqual([]);
    expect(commandsOf(current).filter((line) => / attr\.check-value=0xa1b2c3/.test(line))).not.toEqual([]);
    const of = { playbook: 'cluster-to-cluster', records: [aRecord(label)] };
    const lines = scriptsOf(await written(of, WITH_KEY_MGMT_UTIL)).split('\n');
    expect(lines.filter((line) => /^deleteKey -k 7/.test(line))).toEqual([]);
    const lookups = lines.filter((line) => line.includes('= findKey') && line.includes('-kcv a1b2c3'));
    expect(lookups.length).toBeGreaterThan(0);
    for (const lookup of lookups) expect(lookup).toMatch(/^<[^<>]+> = findKey -c 4 -t 31 -kcv a1b2c3$/);
  });

  test('is replaced by another label if it cannot be typed', async () => {
    const runbook = await written({ playbook: 'classic-to-cloudhsm', records: [aRecord('payments-"1"')] });
    expect(commandsOf(runbook).find((command) => /^key unwrap.*key0/.test(command))).toContain(
      '--label <another label>',
    );
    expect(scriptsOf(runbook)).toContain('<another label> :=');
  });

  test.each([
    ['__db__', String.raw`\_\_db\_\_`],
    ['![x](x.png)', String.raw`!\[x\](x.png)`],
    ['*a* ~b~ $c$ &amp;', String.raw`\*a\* \~b\~ \$c\$ \&amp;`],
    ['`openssl x`', '\\`openssl x\\`'],
    ['http://a  b', String.raw`http\://a &nbsp;b`],
    ['db_main', 'db_main'],
  ])('stays text in Markdown: %s', async (label, escaped) => {
    const text = textOf(await written({ playbook: 'hsm-to-hsm', records: [aRecord(label)] }));
    const quoted = text.match(/(?<=(?:Key|label|CKA_LABEL =) ")[^"]*/g) ?? [];
    expect(new Set(quoted.filter((each) => !/^(keyferry|transit)/.test(each)))).toEqual(new Set([escaped]));
  });

  test('a command under the item of a list is indented enough to be code', async () => {
    const text = textOf(await written({ playbook: 'cluster-to-cluster', records: [aRecord('__db__')] }));
    const lines = text.split('\n').filter((line) => line.includes('__db__'));
    expect(lines).not.toEqual([]);
    expect(lines.filter((line) => !line.startsWith('      '))).toEqual([]);
  });

  test('never becomes an option, and two keys get a blank each', async () => {
    const of = { playbook: 'cluster-to-cluster', records: [aRecord('--session'), aRecord('-h')] };
    for (const adapters of [ADAPTERS, WITH_KEY_MGMT_UTIL]) {
      const lines = scriptsOf(await written(of, adapters)).split('\n');
      expect(lines.filter((line) => / (--label|-l) "?-/.test(line))).toEqual([]);
    }
    expect(scriptsOf(await written(of))).toContain('<another label> :=\n<another label 2> :=');
  });

  test('is not expanded by the shell that starts cmu', async () => {
    const script = scriptsOf(await written({ playbook: 'classic-to-cloudhsm', records: [aRecord('$(id)!')] }));
    expect(script).toContain("cmu list -label='$(id)!'");
  });

  test('a key that nothing tells apart is looked for by people', async () => {
    const runbook = await written({
      playbook: 'cluster-to-cluster',
      records: [aRecord('a\nb', { kcv: null, id: '' })],
    });
    expect(scriptsOf(runbook)).toContain('<key reference of the secret key (key0)> :=');
  });
});
