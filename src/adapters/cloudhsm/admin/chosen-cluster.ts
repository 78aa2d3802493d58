/**
 * Makes sure that cloudhsm-cli changes the cluster whose keys the PKCS#11 library shows. Both programs have
 * configurations of their own. Keys cannot show the difference, because clusters that were restored from one backup
 * hold the same keys. So the addresses of the HSMs are compared.
 *
 * Sources: AWS CloudHSM user guide, `configure-sdk-5` and `cloudhsm_cli-multi-cluster-usage`. The guide does not
 * describe the form of the configuration files. A file in another form than `configure-cli -a` writes is therefore not
 * compared, and the plan says so.
 */
import { realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readRegularFile } from '../../../primitives/storage/read-file.ts';
import { type AdminTool, isFields } from './admin-tool.ts';

/** Adds the id of the cluster to every command. */
export const onCluster = (tool: AdminTool, id: string | undefined): AdminTool =>
  id === undefined ? tool : { run: (args, call) => tool.run([...args, '--cluster-id', id], call) };

export interface ClusterPrograms {
  /** Absolute path of cloudhsm-cli. */
  readonly tool: string;
  /** Absolute path of the PKCS#11 library. */
  readonly module: string;
  /** The setting `cluster-id`. */
  readonly id: string | undefined;
}

/** `wrong`: why the tool must not be used for this device. `unproven`: why keyferry cannot tell. */
export type ClusterCheck = { readonly state: 'same' } | { readonly state: 'wrong' | 'unproven'; readonly why: string };

export function checkCluster({ tool, module, id }: ClusterPrograms): ClusterCheck {
  const ofTool = clustersIn(tool, 'cloudhsm-cli.cfg');
  const ofModule = clustersIn(module, 'cloudhsm-pkcs11.cfg');
  const several = [ofTool, ofModule].find((list) => list !== null && list.clusters.length > 1);
  if (several && id === undefined)
    return {
      state: 'wrong',
      why: `${several.file} lists ${several.clusters.length} clusters; add cluster-id: to the device, with the id of its cluster`,
    };
  if (ofTool === null || ofModule === null)
    return {
      state: 'unproven',
      why: 'keyferry cannot read the configurations of cloudhsm-cli and the PKCS#11 library, so check that both use the same cluster',
    };
  const [toolHosts, moduleHosts] = [hostsOf(ofTool.clusters, id), hostsOf(ofModule.clusters, id)];
  if (toolHosts.some((host) => moduleHosts.includes(host))) return { state: 'same' };
  const addresses = `${toolHosts.join(', ') || 'no HSM'} in ${ofTool.file}, ${moduleHosts.join(', ') || 'no HSM'} in ${ofModule.file}`;
  return {
    state: 'wrong',
    why: `cloudhsm-cli and the PKCS#11 library have no HSM in common, so the tool may change another cluster (${addresses}); configure both with the same addresses, or correct cluster-id:`,
  };
}

interface ConfiguredCluster {
  readonly hosts: readonly string[];
  /** All texts in the entry. One of them is the id if the cluster was added by its id. */
  readonly texts: ReadonlySet<string>;
}

/** Returns the addresses of the HSMs of this cluster. A single cluster needs no id. */
const hostsOf = (clusters: readonly ConfiguredCluster[], id: string | undefined): readonly string[] =>
  clusters.filter(({ texts }) => clusters.length === 1 || texts.has(id ?? '')).flatMap(({ hosts }) => hosts);

/**
 * Programs are in the folders `bin` and `lib` of Client SDK 5, and their configurations in `etc`. Returns null if there
 * is none in the known form.
 */
function clustersIn(
  program: string,
  name: string,
): { readonly file: string; readonly clusters: readonly ConfiguredCluster[] } | null {
  try {
    const file = join(dirname(realpathSync(program)), '../etc', name);
    const content: unknown = JSON.parse(readRegularFile(file).toString('utf8'));
    if (!isFields(content) || !Array.isArray(content.clusters)) return null;
    const clusters = content.clusters.map((entry: unknown): ConfiguredCluster => {
      const cluster = isFields(entry) && isFields(entry.cluster) ? entry.cluster : {};
      const servers: readonly unknown[] = Array.isArray(cluster.servers) ? cluster.servers : [];
      const hosts = servers.flatMap((server) =>
        isFields(server) && typeof server.hostname === 'string' ? [server.hostname] : [],
      );
      return { hosts, texts: new Set(textsIn(entry)) };
    });
    return clusters.length > 0 && clusters.every(({ hosts }) => hosts.length > 0) ? { file, clusters } : null;
  } catch {
    return null;
  }
}

function textsIn(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(textsIn) : [];
}
