/** The commands loginHSM and logoutHSM, and those that need no key: listUsers, getCert and Error2String. */
import { CKR, CKU } from '../../../../adapters/pkcs11/module/constants.ts';
import { CryptokiError } from '../../../../adapters/pkcs11/module/cryptoki.ts';
import type { NodeSession } from '../../../cluster/cluster.ts';
import { HsmRefusal } from '../../../cluster/hsm-refusal.ts';
import { writeNamedFile } from '../../../named-files.ts';
import { CERTIFICATE_KINDS, KMU_USER_HEADER, kmuUserRow } from '../../cluster-tools.ts';
import { flag } from '../../command-flags.ts';
import { Misuse } from '../../command-line.ts';
import { type KmuSession, kmuCommand, RETURN, RETURN_TEXTS, type Refusal, Refused } from '../kmu-session.ts';

const CALL = 'Cfm3LoginHSM';
const NO_ANSWER = 'no HSM of the cluster answers';

export const loginHsm = kmuCommand({
  name: 'loginHSM',
  summary: 'log in to the HSMs as a crypto user',
  flags: {
    u: flag.text.required('user type'),
    s: flag.text.required('user name'),
    p: flag.text.optional('password'),
    hpswd: flag.switch,
  },
  async run(k, { u: type, s: user, p, hpswd }) {
    if ((p !== undefined) === (hpswd === true)) throw new Misuse('Give either -p <password> or -hpswd.');
    if (k.login !== null) throw new Misuse(`${k.login.user} is logged in; log out first: logoutHSM.`);
    const password = p ?? (await k.terminal.askSecret('Enter password:'));
    if (password === null) throw new Misuse('No password was typed.');
    if (type !== 'CU') throw new Refused(CALL, RETURN.wrongUserType);
    const [slot] = await k.call(CALL, () => k.module.C_GetSlotList(true));
    if (slot === undefined) throw new Refused(CALL, NO_ANSWER);
    const session = await k.call(CALL, () => k.module.C_OpenSession(slot));
    try {
      await k.call(
        CALL,
        () => k.module.C_Login(session, CKU.USER, `${user}:${password}`),
        (error) => loginRefusal(k, user, error),
      );
    } catch (error) {
      k.module.C_CloseSession(session);
      throw error;
    }
    const nodes = new Map<number, NodeSession>();
    for (const node of k.upNodes) {
      try {
        nodes.set(node.id, node.login('CU', user, password));
      } catch (error) {
        if (!(error instanceof HsmRefusal)) throw error;
        k.terminal.note(
          `Node id ${node.id} refused the login: ${error.message}. The cluster's users differ between its HSMs.`,
        );
      }
    }
    const userId = [...nodes.values()][0]?.user.id;
    if (userId === undefined) {
      k.module.C_Logout(session);
      k.module.C_CloseSession(session);
      throw new Refused(CALL, 'every HSM of the cluster refused the login');
    }
    k.login = { user, userId, session, nodes };
    k.returned(CALL);
    k.status(k.cluster.nodes, 0, k.edition.loginStatusHeading);
  },
});

function loginRefusal(k: KmuSession, user: string, error: unknown): Refusal | null {
  if (!(error instanceof CryptokiError) || error.value !== CKR.PIN_INCORRECT) return null;
  const isKnown = k.upNodes.some((node) =>
    node.users().some(({ name, type }) => type === 'CU' && name.toLowerCase() === user.toLowerCase()),
  );
  return isKnown ? null : RETURN.noSuchUser;
}

const logoutHsm = kmuCommand({
  name: 'logoutHSM',
  summary: 'log out of the HSMs',
  flags: {},
  run(k) {
    const { login } = k;
    if (login === null) throw new Misuse('Nobody is logged in.');
    endLogin(k);
    k.returned('Cfm3LogoutHSM');
    k.status(k.cluster.nodes, 0, k.edition.loginStatusHeading);
  },
});

/** Ends the login and deletes the session keys. Sessions that have already ended cause no error. */
export function endLogin(k: KmuSession): void {
  const { login } = k;
  if (login === null) return;
  k.login = null;
  for (const node of login.nodes.values()) ignoreRefusal(() => node.logout());
  ignoreRefusal(() => k.module.C_Logout(login.session));
  ignoreRefusal(() => k.module.C_CloseSession(login.session));
}

function ignoreRefusal(act: () => void): void {
  try {
    act();
  } catch (error) {
    if (!(error instanceof HsmRefusal || error instanceof CryptokiError)) throw error;
  }
}

const listUsers = kmuCommand({
  name: 'listUsers',
  summary: 'list the users of the HSMs',
  flags: {},
  async run(k) {
    const call = 'Cfm3ListUsers';
    const [node] = k.upNodes;
    if (node === undefined) throw new Refused(call, NO_ANSWER);
    const users = await k.call(call, () => node.users());
    const rows = users.map((user, index) => kmuUserRow(user, index + 1));
    k.margin(`\tNumber Of Users found ${users.length}`, '', KMU_USER_HEADER, ...rows);
    k.returned(call);
  },
});

const error2String = kmuCommand({
  name: 'Error2String',
  summary: 'explain a return code',
  flags: { r: flag.text.required('0x…') },
  run(k, { r: codeText }) {
    if (!/^(?:0x)?[0-9a-f]{1,8}$/i.test(codeText)) throw new Misuse('-r needs a hexadecimal number.');
    const code = Number.parseInt(codeText.replace(/^0x/i, ''), 16);
    const meaning = RETURN_TEXTS.get(code);
    k.paragraph(
      meaning === undefined
        ? `keyferry does not know what the vendor's tool says for ${code.toString(16)}.`
        : `Error Code ${code.toString(16)} maps to ${meaning}`,
    );
  },
});

/**
 * Writes a certificate of the first HSM that is up. The user guide has -t in its syntax and -s in its example. This
 * console follows the example.
 */
const getCert = kmuCommand({
  name: 'getCert',
  summary: 'write a certificate of the HSMs to a file',
  flags: {
    f: flag.text.required('file'),
    s: flag.text.required(`certificate: ${Object.keys(CERTIFICATE_KINDS).join(', ')}`),
  },
  async run(k, { f: path, s: number }) {
    const call = 'Cfm3GetCert';
    // The user guide requires a login for this command.
    const { user } = k.loggedIn;
    const kind = CERTIFICATE_KINDS[number];
    if (kind === undefined)
      throw new Misuse(`-s ${number}: choose one of ${Object.keys(CERTIFICATE_KINDS).join(', ')}.`);
    const [node] = k.upNodes;
    if (node === undefined) throw new Refused(call, NO_ANSWER);
    const pem = kind.pem(await k.call(call, () => node.certificates()));
    if (pem === null)
      throw new Refused(call, `this simulated cluster was never claimed by a customer, so it has no ${kind.name}`);
    writeNamedFile(path, pem);
    k.margin(`${call}() returned 0 :HSM Return: SUCCESS`);
    k.terminal.note(
      `The ${kind.name} for ${user} comes from simulated HSM ${node.id} and proves nothing about a real HSM.`,
    );
  },
});

export const LOGIN_COMMANDS = [loginHsm, logoutHsm, listUsers, getCert, error2String];
