/** Divides the soak tests into shards, each of which must take at most 40 minutes on two cores. */

export interface FileShard {
  readonly name: string;
  /** A file belongs to the first pattern that fits its path below `test/`. */
  readonly files: RegExp;
  /** Shards with the same pattern each play their own part of the rows. The first part is 0. */
  readonly part?: number;
}

const ROWS_OF_LAWS = /^sequences\/laws\/\w+-rows\.soak/;
export const PARTS_OF_LAWS = 4;

export const FILE_SHARDS: readonly FileShard[] = [
  ...Array.from({ length: PARTS_OF_LAWS }, (_, part) => ({ name: `laws-${part + 1}`, files: ROWS_OF_LAWS, part })),
  { name: 'names', files: /^sequences\/names\// },
  { name: 'sequences', files: /^sequences\// },
  { name: 'crashes', files: /^recovery\/(crashes|playbook-trials)/ },
  { name: 'recovery', files: /^recovery\// },
  { name: 'computers', files: /^integration\/(several-computers|device-hosts)\// },
  { name: 'services', files: /^integration\/(kms|vault|yubihsm)\// },
  { name: 'files', files: /^integration\/(reencryption|handover|key-files)\// },
  { name: 'integration', files: /^integration\// },
  { name: 'modules', files: /^(modules|applications)\// },
  { name: 'release', files: /^(release|manual)\/|^cli\/package/ },
  { name: 'cli-1', files: /^cli\/[a-o]/ },
  { name: 'cli-2', files: /^cli\// },
  { name: 'gate', files: /^(gate|playbooks)\// },
  { name: 'others', files: /^/ },
];

/** These shards need another Node.js or other packages, so each has a script of its own. */
export const SHARD_SCRIPTS: Readonly<Record<string, string>> = {
  'current-node': '.ci/current-node.sh',
  fleet: '.ci/fleet.sh',
};

export const SHARD_NAMES: readonly string[] = [...FILE_SHARDS.map(({ name }) => name), ...Object.keys(SHARD_SCRIPTS)];

export function isInShard(path: string, shard: FileShard): boolean {
  return FILE_SHARDS.find(({ files }) => files.test(path))?.files === shard.files;
}
