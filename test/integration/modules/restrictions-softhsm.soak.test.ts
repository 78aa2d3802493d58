/**
 * Moves keys with restrictions from SoftHSM to another token of SoftHSM and to NSS, and compares every attribute that
 * the modules show. SoftHSM keeps all restrictions. NSS keeps none of those tested here on the token, so no such key
 * may stay there unless the operator has allowed it.
 *
 * CI has this kind of test in properties/pkcs11-attributes.long.test.ts.
 */
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ulongBytes } from '../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKM, CKO, CKU } from '../../../src/adapters/pkcs11/module/constants.ts';
import type { Cryptoki, Handle } from '../../../src/adapters/pkcs11/module/cryptoki.ts';
import { encodeTemplate } from '../../../src/adapters/pkcs11/module/nested-template.ts';
import { loadNativeModule } from '../../../src/adapters/pkcs11/native/native-module.ts';
import { parametersOf } from '../../../src/primitives/keys/curve.ts';
import { lastJson, REPOSITORY } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { makeNssToken } from '../../support/modules/nss.ts';
import { makeSoftHsmToken, useSoftHsm } from '../../support/modules/softhsm.ts';
import { type TemplateValues, template } from '../../support/pkcs11/cryptoki-templates.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const PIN = 'pin-48151623';

interface End {
  readonly module: Cryptoki;
  readonly session: Handle;
}

async function openToken(module: Cryptoki, label: string): Promise<End> {
  for (const slot of await module.C_GetSlotList(true)) {
    if ((await module.C_GetTokenInfo(slot)).label !== label) continue;
    const session = await module.C_OpenSession(slot);
    await module.C_Login(session, CKU.USER, PIN);
    return { module, session };
  }
  throw new Error(`no token ${label}`);
}

const mechanisms = (...types: readonly number[]): Uint8Array => Buffer.concat(types.map(ulongBytes));

/** One key for each restriction. The name of the key says which one. */
const SECRETS: Readonly<Record<string, TemplateValues>> = {
  plain: {},
  'allowed-mechanisms': { ALLOWED_MECHANISMS: mechanisms(CKM.AES_ECB, CKM.AES_CBC) },
  dates: { START_DATE: '20260101', END_DATE: '20271231' },
  modifiable: { MODIFIABLE: false },
  copyable: { COPYABLE: false },
  'modifiable-and-copyable': { MODIFIABLE: false, COPYABLE: false },
  'wrap-template': {
    WRAP: true,
    WRAP_TEMPLATE: encodeTemplate(template({ EXTRACTABLE: true, KEY_TYPE: CKK.AES, LABEL: 'inner' })),
  },
  'unwrap-template': { UNWRAP: true, UNWRAP_TEMPLATE: encodeTemplate(template({ EXTRACTABLE: false })) },
};
const PAIRS: Readonly<Record<string, TemplateValues>> = {
  'always-authenticate': { ALWAYS_AUTHENTICATE: true },
  'pair-mechanisms': { ALLOWED_MECHANISMS: mechanisms(CKM.ECDSA) },
};
const LABELS = Object.keys({ ...SECRETS, ...PAIRS });

async function makeKeys({ module, session }: End): Promise<void> {
  const common = (label: string) => ({ TOKEN: true, LABEL: label, ID: label });
  const guarded = { PRIVATE: true, SENSITIVE: true, EXTRACTABLE: true };
  for (const [label, values] of Object.entries(SECRETS)) {
    const all = { VALUE_LEN: 32, ENCRYPT: true, DECRYPT: true, WRAP: false, ...common(label), ...guarded, ...values };
    await module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, template(all));
  }
  for (const [label, values] of Object.entries(PAIRS)) {
    const half = { ...common(label), VERIFY: true, EC_PARAMS: parametersOf('P-256') };
    const own = { ...common(label), ...guarded, SIGN: true, ...values };
    await module.C_GenerateKeyPair(session, { type: CKM.EC_KEY_PAIR_GEN }, template(half), template(own));
  }
}

/**
 * These differ because the key was moved, and was made not extractable. SoftHSM computes no length and no check value
 * for unwrapped keys.
 */
const MOVED: readonly string[] = [
  ...['LOCAL', 'ALWAYS_SENSITIVE', 'NEVER_EXTRACTABLE', 'EXTRACTABLE', 'KEY_GEN_MECHANISM'],
  ...['VALUE_LEN', 'CHECK_VALUE', 'SIGN_RECOVER'],
];

/** Every attribute that the token shows of its secret and private keys, by the label of the key. */
async function see({ module, session }: End): Promise<Readonly<Record<string, Readonly<Record<string, string>>>>> {
  const seen: Record<string, Record<string, string>> = {};
  for (const CLASS of [CKO.SECRET_KEY, CKO.PRIVATE_KEY]) {
    for (const handle of await module.findObjects(session, template({ CLASS, TOKEN: true }))) {
      const names = Object.keys(CKA) as (keyof typeof CKA)[];
      const shown: string[][] = [];
      for (const name of names.filter((each) => !MOVED.includes(each))) {
        // SoftHSM fails every read of a date that is set on a private object.
        const [reading] = await module.C_GetAttributeValue(session, handle, [CKA[name]]).catch((error: unknown) => {
          if (name.endsWith('_DATE')) return [];
          throw error;
        });
        if (reading?.value != null) shown.push([name, Buffer.from(reading.value).toString('hex')]);
      }
      const attributes: Record<string, string> = Object.fromEntries(shown);
      seen[Buffer.from(attributes.LABEL ?? '', 'hex').toString()] = attributes;
    }
  }
  return seen;
}

describe('keys with restrictions', () => {
  const dir = temporaryFolder();
  let env: Record<string, string>;
  let ends: Readonly<Record<'source' | 'other' | 'nss', End>>;

  beforeAll(async () => {
    const soft = makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'source', pin: PIN });
    makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'other', pin: PIN });
    const nss = makeNssToken(join(dir, 'nss'), PIN);
    useSoftHsm(soft);
    env = { SOFTHSM2_CONF: soft.conf, PIN };
    const softModule = await loadNativeModule({ path: soft.module });
    const nssModule = await loadNativeModule({ path: nss.module, libraryParameters: nss.parameters });
    ends = {
      source: await openToken(softModule, 'source'),
      other: await openToken(softModule, 'other'),
      nss: await openToken(nssModule, nss.token),
    };
    await makeKeys(ends.source);
    writeFileSync(
      join(dir, 'devices.yaml'),
      `devices:
  source: { adapter: pkcs11, driver: pkcs11, module: ${soft.module}, token: source, pin: { env: PIN } }
  other: { adapter: pkcs11, driver: pkcs11, module: ${soft.module}, token: other, pin: { env: PIN } }
  nss: { adapter: pkcs11, driver: pkcs11, module: ${nss.module}, token: "${nss.token}", pin: { env: PIN }, library-parameters: "${nss.parameters}" }
`,
      { mode: 0o600 },
    );
    copyFileSync(join(REPOSITORY, 'playbooks/hsm-to-hsm.yaml'), join(dir, 'hsm-to-hsm.yaml'));
  });

  afterAll(() => rmSync(dir, { recursive: true, force: true }));

  const move = (command: string, target: string, ...more: readonly string[]) =>
    runCli(
      [command, 'hsm-to-hsm.yaml', '--device', 'source=source', '--device', `target=${target}`, '--json', ...more],
      { cwd: dir, env },
    );

  it('arrive on another token of SoftHSM with every attribute', async () => {
    const before = await see(ends.source);
    const plan = await move('plan', 'other', '--out', 'other.plan');
    expect(plan.code).toBe(3);
    // SoftHSM does not show the dates of private objects, so nobody can copy them.
    expect(readFileSync(join(dir, 'other.plan'), 'utf8')).toMatch(
      /"label":"dates","action":"block","reason":"[^"]*start-date, end-date/,
    );
    const run = await move('run', 'other', '--yes', '--skip-blocked');
    expect(run.code, run.stderr + run.stdout).toBe(0);
    expect(lastJson(run)).toMatchObject({ state: 'done', summary: { migrated: LABELS.length - 1, failed: 0 } });
    const { dates: _dates, ...others } = before;
    expect(await see(ends.other)).toEqual(others);
  });

  it('do not arrive on NSS without their restrictions, and the next plan says why', async () => {
    const prefix = ['-i', 'prefix=allowed-mechanisms'];
    const first = await move('run', 'nss', '--yes', ...prefix);
    expect(first.code, first.stdout + first.stderr).toBe(1);
    expect(await see(ends.nss)).not.toHaveProperty('allowed-mechanisms');
    const second = await move('plan', 'nss', ...prefix, '--out', 'nss.plan');
    expect(second.code).toBe(3);
    expect(readFileSync(join(dir, 'nss.plan'), 'utf8')).toMatch(
      /"action":"block","reason":"[^"]*the restriction allowed-mechanisms/,
    );
    expect(await see(ends.nss)).not.toHaveProperty('allowed-mechanisms');

    const allowed = await move('run', 'nss', '--yes', ...prefix, '-i', 'allow_lost=allowed-mechanisms');
    expect(allowed.code, allowed.stdout + allowed.stderr).toBe(0);
    expect(await see(ends.nss)).toHaveProperty('allowed-mechanisms');
  });

  it('stay after a rollback if nobody can delete them, and the rollback says so before it starts', async () => {
    const { module, session } = ends.source;
    const values = {
      TOKEN: true,
      LABEL: 'eternal',
      ID: 'eternal',
      SENSITIVE: true,
      EXTRACTABLE: true,
      VALUE_LEN: 32,
      DESTROYABLE: false,
    };
    await module.C_GenerateKey(session, { type: CKM.AES_KEY_GEN }, template(values));
    const run = await move('run', 'other', '--yes', '-i', 'prefix=eternal', '-i', 'allow_undeletable=true');
    expect(run.code, run.stderr + run.stdout).toBe(0);
    const rollback = await runCli(['rollback', String(lastJson(run).run), '--dry-run'], { cwd: dir, env });
    expect(rollback.stdout).toMatch(
      /keep +1 key +eternal +nobody can delete it on target, because destroyable is false/,
    );
  });
});
