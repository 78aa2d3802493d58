/**
 * Reads what a run has left behind: the objects on the simulated devices, the files, and the run's own report. Devices
 * are read from their state folders, without keyferry's adapters. Two results are equal if the same keys are in the
 * same places.
 */
import { createHash, createPrivateKey, createPublicKey } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { CKA, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import { OBJECT_TYPE } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { openJournal } from '../../../src/records/journal/sqlite/sqlite-journal.ts';
import { holdsCluster } from '../../../src/simulators/cluster/cluster-store.ts';
import { openCluster } from '../../../src/simulators/cluster/open-cluster.ts';
import { StateFile } from '../../../src/simulators/state-file.ts';
import type { EngineKey } from '../../../src/simulators/vault/transit-engine.ts';
import { DeviceState } from '../../../src/simulators/yubihsm/device-state.ts';
import { lastJson } from '../cli/built-cli.ts';
import { keysInKms } from '../kms/kms-route-oracle.ts';
import type { PlaybookFixture } from '../playbooks/playbook-fixture.ts';
import { objectsIn } from '../secrets/canary-device-state.ts';
import { labelOf, publicPrintOf } from '../yubihsm/yubihsm-route-fixture.ts';

/** An object or a file. `print` is a digest of the key's bytes, or of its public key if it is a private key. */
interface Trace {
  readonly name: string;
  readonly print: string;
  /** The names by which a plan can mean it, each as `PLACE: NAME`. */
  readonly subjects?: readonly string[];
}

const digest = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex').slice(0, 16);

const publicDigest = (pkcs8: Buffer): string =>
  digest(
    createPublicKey(createPrivateKey({ key: pkcs8, format: 'der', type: 'pkcs8' })).export({
      type: 'spki',
      format: 'der',
    }),
  );

function objectsOfToken(state: string): Trace[] {
  return objectsIn(state)
    .filter(({ isDeleted }) => !isDeleted)
    .map((object) => {
      const material = Buffer.from(object.material);
      const label = Buffer.from(object.values.get(CKA.LABEL) ?? []).toString();
      return {
        name: `${state}: class ${object.class} ${label}, flags ${object.flags}`,
        subjects: [`${state}: ${object.class === CKO.CERTIFICATE ? 'certificate ' : ''}${label}`],
        print: object.class === CKO.PRIVATE_KEY ? publicDigest(material) : digest(material),
      };
    });
}

/** Users of a cluster, which every HSM must know alike. */
async function usersOf(state: string): Promise<Trace[]> {
  const cluster = await openCluster({ stateDir: state, nodes: [], users: [], hsmType: 'unlimited' });
  try {
    const users = cluster.nodes.map((node) =>
      node
        .users()
        .map(({ id, type, name }) => `${id} ${type} ${name}`)
        .join(),
    );
    const tokens = cluster.nodes.map((node) => node.quorumTokens().length).join();
    const names = cluster.nodes[0]?.users().map(({ name }) => `${state}: user ${name}`) ?? [];
    return [
      ...names.map((name) => ({ name, print: '', subjects: [name] })),
      { name: `${state}: users ${[...new Set(users)].join(' or ')}; quorum tokens ${tokens}`, print: '' },
    ];
  } finally {
    await cluster.close();
  }
}

function objectsOfYubiHsm(path: string): Trace[] {
  const state = new DeviceState(path);
  try {
    return [...state.objects.values()].map((object) => ({
      name: `${path}: type ${object.type} ${labelOf(object)}, capabilities ${object.capabilities}, domains ${object.domains}`,
      subjects: [`${path}: ${object.type === OBJECT_TYPE.opaque ? 'certificate ' : ''}${labelOf(object)}`],
      print:
        object.type === OBJECT_TYPE['asymmetric-key']
          ? publicPrintOf(object).slice(0, 16)
          : digest(Uint8Array.from(object.material)),
    }));
  } finally {
    state.close();
  }
}

async function keysOfAccount(state: string): Promise<Trace[]> {
  return (await keysInKms(state)).map(({ label, state: keyState, spec, aliases, print }) => ({
    name: `${state}: ${spec} ${label} ${keyState} ${aliases.join()}`,
    print: print.slice(0, 16),
  }));
}

function keysOfVault(stateDir: string): Trace[] {
  const keys = new Map<string, string>();
  new StateFile({ stateDir, name: 'vault', apply: (value, id) => void keys.set(id, String(value)) }).close();
  return [...keys].flatMap(([id, text]) => {
    if (!id.startsWith('key/') || text === '') return [];
    const { type, exportable, versions, chains = {} }: EngineKey = JSON.parse(text);
    return versions.map((version, index) => ({
      name: `${stateDir}: ${type} ${id} version ${index + 1}, exportable ${exportable}, chain ${index + 1 in chains}`,
      subjects: index === versions.length - 1 ? [`${stateDir}: ${id.slice('key/'.length)}`] : [],
      print: digest(Buffer.from(version, 'base64')),
    }));
  });
}

interface Settings {
  readonly adapter: string;
  /** The user of a cluster that the device logs in as. Each one sees other keys. */
  readonly user?: string;
  readonly state?: string;
}

const NOT_OPERATORS = /^(\.keyferry|state|simulated|quorum)\b/;

/**
 * All files except those of keyferry and the devices. The names of signature files contain random numbers, so they are
 * left out too.
 */
export const operatorFiles = (dir: string): readonly string[] =>
  readdirSync(dir, { withFileTypes: true }).flatMap((entry) => {
    if (NOT_OPERATORS.test(entry.name)) return [];
    if (!entry.isDirectory()) return [entry.name];
    const names = readdirSync(join(dir, entry.name), { recursive: true, encoding: 'utf8' });
    return names.map((name) => join(entry.name, name)).filter((name) => statSync(join(dir, name)).isFile());
  });

/** Everything that lies on the devices, and every file of the operator. */
export async function tracesIn(fixture: PlaybookFixture): Promise<readonly Trace[]> {
  const { devices } = parse(readFileSync(join(fixture.dir, fixture.devices), 'utf8')) as {
    devices: Record<string, Settings>;
  };
  const traces: Trace[] = [];
  const seen = new Set<string>();
  for (const [device, { adapter, state = '', user }] of Object.entries(devices)) {
    // Key files and the files of a parcel are among those of the operator.
    if (adapter === 'parcel' || adapter === 'keystore') continue;
    const path = join(fixture.dir, state);
    if (user !== undefined) {
      const labels = (await fixture.keys(device)).map(({ label }) => label).sort();
      traces.push({ name: `${device} sees ${labels.join()}`, print: '' });
    }
    if (seen.has(path) || !existsSync(path)) continue;
    seen.add(path);
    if (adapter === 'kms') traces.push(...(await keysOfAccount(path)));
    else if (adapter === 'yubihsm') traces.push(...objectsOfYubiHsm(path));
    else if (adapter === 'vault') traces.push(...keysOfVault(path));
    else traces.push(...objectsOfToken(path));
    if (adapter === 'cloudhsm' && holdsCluster(path)) traces.push(...(await usersOf(path)));
  }
  for (const name of operatorFiles(fixture.dir)) {
    const print = digest(readFileSync(join(fixture.dir, name)));
    // The name of a list follows from its content.
    traces.push({ name: name.replace(/list-[0-9a-f]{12}/, 'list'), print, subjects: [`file: ${name}`] });
  }
  return traces.sort((one, other) => (`${one.name} ${one.print}` < `${other.name} ${other.print}` ? -1 : 1));
}

/** The prints of all keys and files that exist now. */
export const printsIn = async (fixture: PlaybookFixture): Promise<ReadonlySet<string>> =>
  new Set((await tracesIn(fixture)).map(({ print }) => print));

/**
 * The end of the latest run. Keys that existed before it are shown by their print. Keys and files that the run made
 * differ each time, so they are numbered: the same number is the same key.
 */
export async function endOf(
  fixture: PlaybookFixture,
  known: ReadonlySet<string>,
): Promise<Readonly<Record<string, unknown>>> {
  const numbers = new Map<string, string>();
  // Several new files can have the same name here, so their random prints must not decide the order.
  const traces = (await tracesIn(fixture)).map((trace) => ({
    ...trace,
    place: known.has(trace.print) ? trace.print : '~',
  }));
  traces.sort((one, other) => (`${one.name} ${one.place}` < `${other.name} ${other.place}` ? -1 : 1));
  const left = traces.map(({ name, print }) => {
    if (known.has(print)) return `${name}: ${print}`;
    const number = numbers.get(print) ?? `new ${numbers.size + 1}`;
    numbers.set(print, number);
    return `${name}: ${number}`;
  });
  const status = await fixture.keyferry('status', '--items', '--json');
  const { run, state, summary, leftovers } = lastJson(status);
  const items = status.stdout
    .trimEnd()
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line))
    .map((item) => ({ label: item.label, state: item.state, verification: item.verification, error: item.error }));
  const journal = await openJournal({
    dir: join(fixture.dir, '.keyferry/runs', String(run)),
    run: String(run),
    readOnly: true,
  });
  try {
    await journal.verifyChain();
    return { state, summary, leftovers, items, left, open: [...journal.openIntents()].length };
  } finally {
    await journal.close();
  }
}
