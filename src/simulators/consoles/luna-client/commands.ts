/** The commands of the simulated Luna client: cmu, vtl, and keyferry's own two, which replace a menu of ckdemo. */
import {
  boolAttribute,
  boolOf,
  textAttribute,
  ulongAttribute,
} from '../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKG, CKK, CKM, CKO } from '../../../adapters/pkcs11/module/constants.ts';
import { readNamedFile, unusable, writeNamedFile } from '../../named-files.ts';
import { publicTemplateFromPem } from '../../pkcs11/key-components.ts';
import { flag } from '../command-flags.ts';
import { Misuse, numberOf, usageOf } from '../command-line.ts';
import { isGroup, type LunaClient, type LunaCommand, lunaCommand, parseLunaFlags } from './luna-client.ts';

/** The only release whose banner is known. */
const RELEASE = { version: 'v10.4.0-417', year: 2021 } as const;

function banner({ terminal }: LunaClient): void {
  terminal.line(
    `Certificate Management Utility (64-bit) ${RELEASE.version}. Copyright (c) ${RELEASE.year} SafeNet. All rights reserved.`,
  );
}

const SLOT = { slot: flag.number.optional('number') };

/**
 * Imports a public key. The banner, the question, the answer and the flags -pubkey and -in are those of client 10.4
 * (ThalesGroup/pycryptoki, issue 28). The flags -inputFile, -label and -slot are as users remember the older client.
 * Certificates and private keys are not supported.
 */
export const cmuImport = lunaCommand({
  name: 'cmu import',
  summary: 'create an RSA public key from a PEM file',
  flags: {
    inputFile: flag.text.optional('file'),
    in: flag.text.optional('file, instead of -inputFile'),
    pubkey: flag.text.optional('rsa'),
    label: flag.text.optional('label'),
    ...SLOT,
  },
  async run(client, { inputFile, in: newerName, pubkey, label, slot }) {
    const path = inputFile ?? newerName;
    if (path === undefined || (inputFile !== undefined && newerName !== undefined))
      throw new Misuse('Name one file: -inputFile=<file> or -in <file>.');
    if (pubkey !== undefined && pubkey !== 'rsa') throw new Misuse(`-pubkey=${pubkey}: this console imports only rsa.`);
    banner(client);
    await client.loggedIn(slot, (session) => {
      const key = publicTemplateFromPem(readNamedFile(path));
      if (key?.keyType !== CKK.RSA) throw unusable(path, 'does not contain an RSA public key in PEM');
      // CKA_WRAP is missing on purpose: the partition sets it to false until the operator changes it.
      const handle = client.module.C_CreateObject(session, [
        ulongAttribute(CKA.CLASS, CKO.PUBLIC_KEY),
        ulongAttribute(CKA.KEY_TYPE, CKK.RSA),
        boolAttribute(CKA.TOKEN, true),
        textAttribute(CKA.LABEL, label ?? ''),
        ...key.numbers,
      ]);
      client.terminal.line(`...The RSA public key object was successfully created -> handle(${handle})`);
    });
  },
});

export const cmuList = lunaCommand({
  name: 'cmu list',
  summary: 'list handles and labels',
  flags: { label: flag.text.optional('label'), ...SLOT },
  async run(client, { label, slot }) {
    banner(client);
    await client.loggedIn(slot, (session) => {
      const handles = client.module.findObjects(session, label === undefined ? [] : [textAttribute(CKA.LABEL, label)]);
      for (const handle of handles) {
        const [value] = client.module.C_GetAttributeValue(session, handle, [CKA.LABEL]);
        // Control characters are replaced, because a line break in a label could look like another key.
        const shown = Buffer.from(value?.value ?? [])
          .toString('utf8')
          .replace(/\p{Cc}/gu, '?');
        client.terminal.line(`handle=${handle}\tlabel=${shown}`);
      }
      if (handles.length === 0) client.terminal.note('No object was found.');
    });
  },
});

/** Replaces a step in the vendor's PKCS#11 menu: after importing the wrapping key, the operator allows it to wrap. */
export const setWrap: LunaCommand = {
  name: 'keyferry set-wrap',
  usage: '<handle> [-slot=<number>]',
  summary: "keyferry's own: C_SetAttributeValue, CKA_WRAP=1",
  async run(client, [handle, ...words]) {
    const flags = words[0]?.startsWith('-') === false ? null : parseLunaFlags(SLOT, words);
    if (handle === undefined || flags === null) throw new Misuse(usageOf(setWrap));
    const object = BigInt(numberOf(handle, 'The handle'));
    await client.loggedIn(flags.slot, (session) => {
      client.module.C_SetAttributeValue(session, object, [boolAttribute(CKA.WRAP, true)]);
      const [wrap] = client.module.C_GetAttributeValue(session, object, [CKA.WRAP]);
      const isSet = boolOf(wrap?.value ?? null) === true;
      client.terminal.line(`CKA_WRAP of handle ${object} is ${isSet ? '1' : 'still not 1'}.`);
    });
  },
};

export const wrap = lunaCommand({
  name: 'keyferry wrap',
  summary: "keyferry's own: C_WrapKey, CKM_RSA_PKCS_OAEP with SHA-1, into a new file",
  flags: {
    key: flag.number.required('handle'),
    'wrapping-key': flag.number.required('handle'),
    out: flag.text.required('file'),
    ...SLOT,
  },
  async run(client, { key, 'wrapping-key': wrappingKey, out, slot }) {
    await client.loggedIn(slot, async (session) => {
      const parameter = { kind: 'oaep', hash: CKM.SHA_1, mgf: CKG.MGF1_SHA1 } as const;
      const mechanism = { type: CKM.RSA_PKCS_OAEP, parameter };
      const wrapped = await client.module.C_WrapKey(session, mechanism, BigInt(wrappingKey), BigInt(key));
      writeNamedFile(out, wrapped, 'wx');
      client.terminal.line(`Wrapped: ${wrapped.length} bytes in ${out}. Unwrap them with RSA-OAEP, SHA-1, MGF1-SHA-1.`);
    });
  },
});

/** The widths are keyferry's own, because the available copy of the documentation has lost its white space. */
const WIDTHS = [10, 24, 24, 24] as const;

const row = (...cells: readonly string[]): string =>
  cells
    .map((cell, at) => cell.padEnd(WIDTHS[at] ?? 0))
    .join('')
    .trimEnd();

/** Lists the partitions and HA groups that the client sees (Thales Luna documentation, managing HA groups). */
export const listSlots: LunaCommand = {
  name: 'vtl listSlots',
  usage: '',
  summary: 'list the slots: partitions, and an HA group after them',
  run(client, words) {
    if (words.length > 0) throw new Misuse('vtl listSlots takes no arguments.');
    const slots = client.slots();
    const { terminal } = client;
    terminal.line(`Number of slots: ${slots.length}`);
    terminal.line('The following slots were found:');
    terminal.line(row('Slot #', 'Description', 'Label', 'Serial #', 'Status'));
    for (const token of slots) {
      const description = isGroup(token) ? 'HA Virtual Card Slot' : 'LunaNet Slot';
      terminal.line(row(`slot #${token.slot}`, description, token.label, token.serial, 'Present'));
    }
  },
};
