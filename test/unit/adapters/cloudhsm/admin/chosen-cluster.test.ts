/** Tests that the administration tool works on the cluster of its device, and on no other. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readUsers } from '../../../../../src/adapters/cloudhsm/admin/admin-tool.ts';
import { checkCluster, onCluster } from '../../../../../src/adapters/cloudhsm/admin/chosen-cluster.ts';
import { simulatedTool } from '../../../../../src/simulators/cluster/tool/simulated-tool.ts';
import { aCluster, PASSWORD } from '../../../../support/cloudhsm/cluster-fixtures.ts';
import { folderOfTest } from '../../../../support/runner/test-folders.ts';

type Clusters = Readonly<Record<string, readonly string[]>>;

/** Installs the two programs with configurations that list these clusters, by id, with the addresses of their HSMs. */
function installed(tool: Clusters | string, module: Clusters) {
  const folder = folderOfTest();
  for (const part of ['bin', 'lib', 'etc']) mkdirSync(join(folder, part));
  const text = (clusters: Clusters | string): string =>
    typeof clusters === 'string'
      ? clusters
      : JSON.stringify({
          clusters: Object.entries(clusters).map(([id, hosts]) => ({
            type: 'hsm1',
            id,
            cluster: { servers: hosts.map((hostname) => ({ hostname, port: 2223, enable: true })) },
          })),
        });
  writeFileSync(join(folder, 'etc/cloudhsm-cli.cfg'), text(tool));
  writeFileSync(join(folder, 'etc/cloudhsm-pkcs11.cfg'), text(module));
  const programs = { tool: join(folder, 'bin/cloudhsm-cli'), module: join(folder, 'lib/libcloudhsm_pkcs11.so') };
  for (const program of Object.values(programs)) writeFileSync(program, '');
  return programs;
}

const OLD = { 'cluster-old': ['10.0.0.1', '10.0.0.2'] };
const NEW = { 'cluster-new': ['10.0.1.1'] };

describe('the check of the configurations', () => {
  it.each([
    ['one cluster in both', OLD, { any: ['10.0.0.2'] }, undefined],
    ['several clusters and the id of this one', { ...OLD, ...NEW }, { ...OLD, ...NEW }, 'cluster-old'],
    ['a library for one of the clusters of the tool', { ...OLD, ...NEW }, NEW, 'cluster-new'],
  ])('accepts %s', (_what, tool, module, id) => {
    expect(checkCluster({ ...installed(tool, module), id })).toEqual({ state: 'same' });
  });

  it.each([
    ['a tool for another cluster', NEW, OLD, undefined, /no HSM in common.*10\.0\.1\.1.*10\.0\.0\.1, 10\.0\.0\.2/],
    ['the id of another cluster', { ...OLD, ...NEW }, OLD, 'cluster-new', /no HSM in common/],
    ['a tool for the other slot of the library', NEW, { ...OLD, ...NEW }, 'cluster-old', /no HSM in common/],
    ['several clusters without an id', { ...OLD, ...NEW }, OLD, undefined, /lists 2 clusters; add cluster-id:/],
    ['several slots without an id', OLD, { ...OLD, ...NEW }, undefined, /lists 2 clusters; add cluster-id:/],
  ])('refuses %s', (_what, tool, module, id, why) => {
    expect(checkCluster({ ...installed(tool, module), id })).toEqual({
      state: 'wrong',
      why: expect.stringMatching(why),
    });
  });

  it.each(['', '{}', '{"clusters":[{"type":"new"}]}'])('proves nothing from a file in another form: %s', (content) => {
    expect(checkCluster({ ...installed(content, OLD), id: undefined })).toMatchObject({ state: 'unproven' });
  });
});

describe('cloudhsm-cli with several clusters', () => {
  it('refuses commands without an id or with an unknown one, and reads the chosen cluster', async () => {
    const [first, second] = await Promise.all([
      aCluster(),
      aCluster({ users: [{ type: 'PCO', name: 'only-here', password: PASSWORD }] }),
    ]);
    const tool = simulatedTool(
      new Map([
        ['cluster-old', first],
        ['cluster-new', second],
      ]),
    );
    const run = (id: string | undefined) => onCluster(tool, id).run(['user', 'list'], { login: null });
    await expect(run(undefined)).rejects.toThrow(/choose one with --cluster-id/);
    await expect(run('cluster-none')).rejects.toThrow(/no cluster cluster-none/);
    expect(readUsers(await run('cluster-new'))?.map(({ name }) => name)).toContain('only-here');
    expect(readUsers(await run('cluster-old'))?.map(({ name }) => name)).not.toContain('only-here');
  });
});
