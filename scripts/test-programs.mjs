/**
 * The vendors' own programs that tests run, beside SoftHSM: where they stand and which package of Debian brings them.
 * Pure. `service` names what the package would start on a public port.
 */

const libraries = (path) => ['x86_64', 'aarch64'].map((machine) => `/usr/lib/${machine}-linux-gnu/${path}`);

export const PROGRAMS = [
  {
    places: ['/usr/bin/aws', '/usr/local/bin/aws', '/opt/homebrew/bin/aws'],
    debianPackage: 'awscli',
    why: "the simulated AWS KMS is tested with AWS's own command line",
  },
  {
    places: ['/usr/bin/certutil', '/usr/local/bin/certutil', '/opt/homebrew/bin/certutil'],
    debianPackage: 'libnss3-tools',
    why: 'keys move between SoftHSM and NSS, which is a second PKCS#11 module',
  },
  {
    places: ['/usr/bin/chromium', '/usr/bin/chromium-browser', '/Applications/Chromium.app/Contents/MacOS/Chromium'],
    debianPackage: 'chromium',
    why: 'the HTML report is opened, searched and printed as its readers do it',
  },
  {
    places: ['/usr/bin/keytool', '/usr/local/bin/keytool', '/opt/homebrew/opt/openjdk/bin/keytool'],
    debianPackage: 'default-jre-headless',
    why: "it writes Java's keystores, and signs with the keys that have moved out of them",
  },
  {
    places: ['/usr/bin/jarsigner', '/usr/local/bin/jarsigner', '/opt/homebrew/opt/openjdk/bin/jarsigner'],
    debianPackage: 'default-jdk-headless',
    why: 'it signs and verifies archives before and after the migration of its key',
  },
  {
    places: ['/usr/bin/openssl', '/usr/local/bin/openssl', '/opt/homebrew/bin/openssl'],
    debianPackage: 'openssl',
    why: 'key material is wrapped and approvals are signed with it',
  },
  {
    places: ['/usr/bin/ssh-keygen', '/usr/local/bin/ssh-keygen', '/opt/homebrew/bin/ssh-keygen'],
    debianPackage: 'openssh-client',
    why: 'people keep their signing keys in its format',
  },
  {
    places: ['/usr/sbin/sshd', '/usr/local/sbin/sshd', '/opt/homebrew/sbin/sshd'],
    debianPackage: 'openssh-server',
    service: 'ssh',
    why: 'devices on other hosts are reached through ssh; each test file starts a server of its own',
  },
  {
    places: ['/usr/bin/p11-kit', '/usr/local/bin/p11-kit', '/opt/homebrew/bin/p11-kit'],
    debianPackage: 'p11-kit',
    why: 'it passes on the PKCS#11 calls to hosts without keyferry',
  },
  {
    places: libraries('pkcs11/p11-kit-client.so'),
    debianPackage: 'p11-kit-modules',
    why: 'it reaches a token through a socket, as the client of a network HSM does',
  },
  {
    places: ['/usr/lib/python3/dist-packages/PyKCS11/__init__.py'],
    debianPackage: 'python3-pykcs11',
    why: 'it uses the keys that have moved between different PKCS#11 modules',
  },
  {
    places: ['/usr/bin/pkcs11-tool', '/usr/local/bin/pkcs11-tool', '/opt/homebrew/bin/pkcs11-tool'],
    debianPackage: 'opensc',
    why: 'it uses the keys that have come back from Vault, as an application does',
  },
  { places: ['/usr/bin/setfacl'], debianPackage: 'acl', why: 'it sets the ACLs that a cut-over must keep' },
  {
    places: ['/usr/bin/setfattr'],
    debianPackage: 'attr',
    why: 'it sets the extended attributes that a cut-over must keep',
  },
  {
    places: ['/usr/bin/xxd', '/usr/local/bin/xxd', '/opt/homebrew/bin/xxd'],
    debianPackage: 'xxd',
    why: 'messages advise to decode keys with it, and tests run this advice',
  },
  {
    places: libraries('engines-3/pkcs11.so'),
    debianPackage: 'libengine-pkcs11-openssl',
    why: 'a TLS server uses moved keys with it',
  },
  {
    places: ['/usr/lib/python3/dist-packages/cryptography/__init__.py'],
    debianPackage: 'python3-cryptography',
    why: 'it opens packages for other clouds, as the services do',
  },
  {
    places: ['/usr/lib/python3/dist-packages/boto3/__init__.py'],
    debianPackage: 'python3-boto3',
    why: "applications use the simulated AWS KMS through AWS's own SDK",
  },
  {
    // Debian has a folder for each version. Homebrew links the version that `brew install postgresql` chose.
    places: [
      ...[15, 16, 17, 18].map((version) => `/usr/lib/postgresql/${version}/bin/postgres`),
      ...['/usr/bin/postgres', '/usr/local/bin/postgres', '/usr/local/opt/postgresql/bin/postgres'],
      ...['/opt/homebrew/bin/postgres', '/opt/homebrew/opt/postgresql/bin/postgres'],
    ],
    debianPackage: 'postgresql',
    why: 'several machines share the journal of a run in it; each test file starts a server of its own',
  },
];

/** Only test/modules/matrix.soak.test.ts needs these. `npm run programs -- --modules` installs them. */
export const MODULE_PROGRAMS = [
  { places: libraries('pkcs11/libopencryptoki.so'), debianPackage: 'opencryptoki', service: 'pkcsslotd' },
  { places: ['/usr/bin/pkcs11proxyd'], debianPackage: 'caml-crush-server', service: 'caml-crush-server' },
  { places: libraries('caml-crush/libp11clientunix.so'), debianPackage: 'caml-crush-clients' },
  { places: ['/usr/bin/swtpm'], debianPackage: 'swtpm' },
  { places: libraries('libtss2-tcti-swtpm.so.0'), debianPackage: 'libtss2-tcti-swtpm0' },
  { places: ['/usr/sbin/tpm2-abrmd'], debianPackage: 'tpm2-abrmd', service: 'tpm2-abrmd' },
  { places: libraries('libtss2-tcti-tabrmd.so.0'), debianPackage: 'libtss2-tcti-tabrmd0' },
  { places: ['/usr/bin/dbus-daemon'], debianPackage: 'dbus-daemon' },
  { places: ['/usr/bin/gdbus'], debianPackage: 'libglib2.0-bin' },
  { places: libraries('pkcs11/libtpm2_pkcs11.so'), debianPackage: 'libtpm2-pkcs11-1' },
  { places: ['/usr/bin/gnome-keyring-daemon'], debianPackage: 'gnome-keyring' },
  { places: libraries('pkcs11/gnome-keyring-pkcs11.so'), debianPackage: 'gnome-keyring-pkcs11' },
].map((program) => ({ ...program, why: 'keys move between all PKCS#11 modules that Debian has' }));

/** Only the soak tests in test/applications need these. `npm run programs -- --applications` installs them. */
export const APPLICATION_PROGRAMS = [
  { places: ['/usr/sbin/nginx'], debianPackage: 'nginx', service: 'nginx' },
  { places: ['/usr/sbin/keymgr'], debianPackage: 'knot', service: 'knot' },
  { places: ['/usr/bin/kzonesign'], debianPackage: 'knot-dnssecutils' },
  { places: ['/usr/sbin/ods-signerd'], debianPackage: 'opendnssec-signer', service: 'opendnssec-signer' },
  { places: ['/usr/bin/ods-hsmutil'], debianPackage: 'libhsm-bin' },
  { places: ['/usr/bin/ldns-verify-zone'], debianPackage: 'ldnsutils' },
  { places: ['/usr/bin/localc'], debianPackage: 'libreoffice-calc' },
].map((program) => ({ ...program, why: 'real applications use the keys and the lists of a migration' }));

/** Lines for people: what is missing, what it is for, and how to get it. */
export function describeProgram({ places, debianPackage, why }) {
  return [
    `The tests need the program ${places[0]} (${why}) and it is in none of: ${places.join(', ')}`,
    `  Debian, Ubuntu   sudo apt-get install --no-install-recommends ${debianPackage}`,
    `  macOS            brew install ${debianPackage}`,
  ];
}
