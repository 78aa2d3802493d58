/**
 * Plays gcloud, az, vault, bao and oci for the upload scripts, and talks to nobody. The first argument is the name of
 * the program. The file in CLOUD_STATE has the keys, the commands that were called, and the fault of the next call.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';

const [program, ...args] = process.argv.slice(2);
const line = args.join(' ');
const cloud = JSON.parse(readFileSync(process.env.CLOUD_STATE, 'utf8'));
cloud.calls.push(line);
process.on('exit', () => writeFileSync(process.env.CLOUD_STATE, JSON.stringify(cloud)));

const option = (name) => args[args.indexOf(name) + 1];
const has = (words) => line.includes(words);

function fail(message) {
  process.stderr.write(`${message}\n`);
  process.exit(1);
}

/** Each fault happens once. */
function meets(fault) {
  if (cloud.fault !== fault) return false;
  cloud.fault = null;
  return true;
}

function key(missing) {
  if (meets('read fails')) fail('503 Service Unavailable');
  return cloud.key ?? fail(missing);
}

/** Adds a version, whatever key has the name. A pending version has its result at the next look. */
function importVersion(file, tag, job) {
  if (!existsSync(file)) fail(`no file ${file}`);
  if (meets('import is refused')) fail('Code: 500. Errors: the import is refused');
  cloud.key ??= { tag, versions: [] };
  const result = meets('import fails later') ? 'IMPORT_FAILED' : 'ENABLED';
  cloud.key.versions.push({ job, result, state: ['gcloud', 'oci'].includes(program) ? 'pending' : result });
  if (meets('imports meet')) cloud.key.versions.push({ state: 'ENABLED' });
  if (meets('reply is lost')) fail('connection reset by peer');
  return cloud.key.versions.length;
}

function look(version, pending) {
  const { state } = version;
  if (state === 'pending') version.state = version.result;
  return state === 'pending' ? pending : state;
}

function gcloud() {
  if (has('import-jobs describe')) return meets('job has expired') ? 'EXPIRED' : 'ACTIVE';
  if (has('keys create')) {
    if (cloud.key) fail('ALREADY_EXISTS');
    cloud.key = { tag: option('--labels').split('=')[1], versions: [] };
    return '';
  }
  const { tag = '', versions, primary = '' } = key('NOT_FOUND');
  if (has('primary.name')) return primary;
  if (has('keys describe')) return `True\tGOOGLE_SYMMETRIC_ENCRYPTION\t${tag}`;
  if (has('versions list'))
    return versions.map(({ state, job }, index) => `${index + 1}\t${state}\t${job ?? ''}`).join('\n');
  if (has('versions import') && meets('import is repeated'))
    importVersion(option('--wrapped-key-file'), tag, option('--import-job'));
  if (has('versions import')) return importVersion(option('--wrapped-key-file'), tag, option('--import-job'));
  if (has('versions describe')) return look(versions[option('describe') - 1], 'PENDING_IMPORT');
  if (has('keys update')) cloud.key.tag = option('--update-labels').split('=')[1];
  else if (versions[option('--version') - 1].state === 'ENABLED') cloud.key.primary = option('--version');
  else fail('FAILED_PRECONDITION');
  return '';
}

function az() {
  if (has('key import')) return importVersion(option('--byok-file'), option('--tags').split('=')[1]) && '';
  const { tag = '', versions } = key('ERROR: (KeyNotFound)');
  return has('list-versions') ? versions.map((_, index) => `kid/${index}`).join('\n') : tag;
}

function vault() {
  if (args[0] === 'write') return importVersion(args.at(-1).replace('ciphertext=@', ''));
  const { versions } = key('No value found at transit/keys');
  return `imported_key    true\nlatest_version    ${versions.length}\ntype    aes256-gcm96`;
}

function oci() {
  const id = 'ocid1.key.oc1..a';
  if (has('key import')) {
    const [tag] = Object.values(JSON.parse(option('--freeform-tags')));
    return importVersion(option('--wrapped-import-key').replace('file://', ''), tag) && id;
  }
  if (has('key list')) return meets('read fails') ? fail('503') : cloud.key ? `[\n  "${id}"\n]` : '';
  return has('freeform-tags') ? (cloud.key.tag ?? '') : look(cloud.key.versions[0], 'CREATING');
}

process.stdout.write(`${{ gcloud, az, vault, bao: vault, oci }[program]()}\n`);
